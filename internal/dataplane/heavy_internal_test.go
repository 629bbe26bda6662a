//go:build heavy

package dataplane

// plannerSeeds is the count of "make interop".
const plannerSeeds = 20
