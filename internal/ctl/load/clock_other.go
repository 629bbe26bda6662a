//go:build !linux

package load

import (
	"errors"
	"time"
)

func cpuTime(int) (time.Duration, error) { return 0, errors.ErrUnsupported }

type pacer struct{}

func newPacer() pacer               { return pacer{} }
func (pacer) sleep(d time.Duration) { time.Sleep(d) }
func (pacer) done()                 {}
