package messenger

import (
	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// SetDial replaces TCP. Call it before the messenger is used.
func (m *Messenger) SetDial(dial silence.Dial) { m.dial = dial }
