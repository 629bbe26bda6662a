package main

import (
	"time"

	"golang.org/x/sys/unix"
)

// threadTime returns the CPU time of the calling thread.
func threadTime() time.Duration { return time.Duration(readClock(unix.CLOCK_THREAD_CPUTIME_ID)) }

// processTime returns the CPU time of a process in ns. /proc/PID/stat has only ticks of 10 ms.
func processTime(pid int) int64 {
	const sched = 2 // the kernel's CPUCLOCK_SCHED
	return readClock(int32(^pid<<3 | sched))
}

func readClock(id int32) int64 {
	var ts unix.Timespec
	check(unix.ClockGettime(id, &ts))
	return ts.Nano()
}
