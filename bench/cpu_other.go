//go:build !linux

package main

import (
	"os"
	"time"
)

var began = time.Now()

// threadTime falls back to elapsed time.
func threadTime() time.Duration { return time.Since(began) }

// peakMemory is known only on Linux.
func peakMemory(*os.ProcessState) float64 { return 0 }
