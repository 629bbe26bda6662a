//go:build unix

package ports

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"
)

// Reserve gives HOST:PORT on loopback where nothing listens. On Linux the port stays bound until the test ends: the system gives it to
// nobody who asks for a free one, and a listener that names it (with SO_REUSEADDR, as servers do) gets it. Elsewhere it is only free now.
func Reserve(t testing.TB) string {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal("reserve a port:", err)
		}
	}
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	must(err)
	syscall.CloseOnExec(fd)
	if runtime.GOOS == "linux" {
		t.Cleanup(func() { syscall.Close(fd) })
	} else {
		defer syscall.Close(fd)
	}
	must(syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
	must(syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	at, err := syscall.Getsockname(fd)
	must(err)
	return fmt.Sprint("127.0.0.1:", at.(*syscall.SockaddrInet4).Port)
}
