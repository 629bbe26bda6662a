//go:build !linux

package main

import "time"

var began = time.Now()

// threadTime falls back to elapsed time.
func threadTime() time.Duration { return time.Since(began) }

// processTime is available only on Linux.
func processTime(int) int64 { return 0 }
