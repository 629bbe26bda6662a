//go:build !heavy && race

package sim

// defaultSeeds is small, since the race detector makes a seed ten times as slow.
const defaultSeeds = 4

// keptStep lets the race detector see a sample of the kept scenarios and workloads. "make test" plays all without it.
const keptStep = 23
