package main

import (
	"runtime"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

// interleave runs the turns in alternation for count rounds and returns the results of each.
func interleave[T any](count int, turns ...func() T) [][]T {
	var fallible []func() (T, error)
	for _, turn := range turns {
		fallible = append(fallible, func() (T, error) { return turn(), nil })
	}
	return must(load.Alternate(count, fallible...))
}

// column returns the i-th value of each round, for turns that measure several things.
func column(rounds [][]float64, i int) []float64 {
	return load.Column(rounds, func(values []float64) float64 { return values[i] })
}

// cpuPerUnit repeats step for d, after a warm-up, and returns the CPU time of p for each unit of
// work, in ns. step returns the number of units that it completed.
func cpuPerUnit(p *part, d time.Duration, step func() int) float64 {
	repeat := func(d time.Duration) (units int) {
		for start := time.Now(); units == 0 || time.Since(start) < d; {
			units += step()
		}
		return units
	}
	repeat(d / 4)
	before := p.cpu()
	units := repeat(d)
	return float64(p.cpu()-before) / float64(units)
}

// timed calls f and returns the elapsed time in ns.
func timed(f func()) float64 {
	start := time.Now()
	f()
	return float64(time.Since(start))
}

func p99(values []float64) float64 {
	return slices.Sorted(slices.Values(values))[len(values)*99/100]
}

// heap returns the number of reachable bytes.
func heap() float64 {
	runtime.GC()
	runtime.GC() // collects what the first cycle's finalizers and pools released
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}
