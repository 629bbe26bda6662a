//go:build unix

package socket

import "syscall"

// nonblocking tells that sockets here can be read and written by calls that never wait.
const nonblocking = true

// Errors of sockets as this system reports them, for errors.Is.
const (
	ErrAddressInUse = syscall.EADDRINUSE
	ErrRefused      = syscall.ECONNREFUSED
	ErrReset        = syscall.ECONNRESET
)
