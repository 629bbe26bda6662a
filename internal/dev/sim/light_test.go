//go:build !heavy && !race

package sim

// defaultSeeds is the count of "make test", which plays them without the race detector.
const defaultSeeds = 200

const keptStep = 1
