package socket

import (
	"errors"
	"net"
	"time"
)

// Accept waits for a connection; nil when the listener is closed. Other errors last for a while (mostly there are no descriptors left): it tries
// again, and tells failed of the first.
func Accept(ln net.Listener, failed func(error)) net.Conn {
	for said := false; ; said = true {
		nc, err := ln.Accept()
		switch {
		case err == nil:
			return nc
		case errors.Is(err, net.ErrClosed):
			return nil
		case !said:
			failed(err)
		}
		time.Sleep(10 * time.Millisecond)
	}
}
