//go:build heavy

package sim

// defaultSeeds is the count of "make interop".
const defaultSeeds = 36

const keptStep = 1
