//go:build unix

package app

import (
	"os"
	"runtime"
	"syscall"
)

// forbidDumps keeps the memory of the process out of crash dumps, from now on: what passes the relay is never stored.
func forbidDumps() error {
	if err := syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}); err != nil || runtime.GOOS != "linux" {
		return err
	}
	// Linux does not heed the limit where it gives dumps to a program: see core(5).
	return os.WriteFile("/proc/self/coredump_filter", []byte("0"), 0)
}
