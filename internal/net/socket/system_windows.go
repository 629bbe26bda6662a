package socket

import (
	"errors"

	"golang.org/x/sys/windows"
)

// nonblocking is false because Go's sockets on Windows use overlapped I/O. Reader and Writer go
// through net.Conn there.
const nonblocking = false

// Errors of sockets as this system reports them, for errors.Is.
const (
	ErrAddressInUse = windows.WSAEADDRINUSE
	ErrRefused      = windows.WSAECONNREFUSED
	ErrReset        = windows.WSAECONNRESET
)

// The functions read and write are never called, because Raw returns nil.
func read(int, []byte) (int, error)  { return 0, errors.ErrUnsupported }
func write(int, []byte) (int, error) { return 0, errors.ErrUnsupported }
