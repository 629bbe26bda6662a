package app

import "fmt"

// These are the values of the key fanOut.
const (
	FanOutLenient = "lenient"
	FanOutStrict  = "strict"
)

// SetFanOut replaces the key fanOut with the value of --fan-out.
func (c *Config) SetFanOut(mode string) {
	c.FanOut = mode
	c.given("fanOut", "--fan-out")
}

func (c *Config) hasStrictFanOut() bool { return c.FanOut != FanOutLenient }

func checkFanOut(mode string) error {
	if mode != "" && mode != FanOutLenient && mode != FanOutStrict {
		return fmt.Errorf("unknown mode %q: write %s or %s", mode, FanOutStrict, FanOutLenient)
	}
	return nil
}
