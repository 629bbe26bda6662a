//go:build !heavy && race

package sim

// defaultSeeds is small, since the race detector makes a seed ten times as slow. It also sees the kept scenarios.
const defaultSeeds = 4
