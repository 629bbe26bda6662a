package load

import (
	"fmt"
	"os"
	"time"
)

// Usage is what a process has used.
type Usage struct {
	CPU time.Duration // user and system time of all threads
	RSS int64         // resident memory in bytes
}

// UsageOf reads the usage of a process. It needs Linux, except that pid 0 gives the zero Usage.
func UsageOf(pid int) (u Usage, err error) {
	if pid == 0 {
		return u, nil
	}
	var size, resident int64 // pages
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err == nil {
		_, err = fmt.Sscan(string(statm), &size, &resident)
	}
	if err == nil {
		u.CPU, err = cpuTime(pid)
	}
	if err != nil {
		return u, fmt.Errorf("read the CPU time of process %d: %w", pid, err)
	}
	u.RSS = resident * int64(os.Getpagesize())
	return u, nil
}
