//go:build !linux

package main

import "time"

var began = time.Now()

// threadTime falls back to elapsed time.
func threadTime() time.Duration { return time.Since(began) }
