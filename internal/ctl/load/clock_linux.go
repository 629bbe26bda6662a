package load

import (
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// cpuTime reads the CPU clock of a process. The 10 ms ticks of /proc/PID/stat are too coarse for
// a short turn.
func cpuTime(pid int) (time.Duration, error) {
	const sched = 2 // the kernel's CPUCLOCK_SCHED
	var ts unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|sched), &ts)
	return time.Duration(ts.Nano()), err
}

// pacer sleeps to the microsecond: the runtime's own timers wait for whole milliseconds where a process has nothing else to do.
type pacer struct{}

func newPacer() pacer {
	runtime.LockOSThread()
	const prSetTimerSlack = 29
	syscall.RawSyscall(syscall.SYS_PRCTL, prSetTimerSlack, 1, 0) // or the kernel adds 50 µs; where it refuses, it adds them
	return pacer{}
}

func (pacer) sleep(d time.Duration) {
	t := syscall.NsecToTimespec(int64(d))
	syscall.Nanosleep(&t, nil)
}

func (pacer) done() { runtime.UnlockOSThread() }
