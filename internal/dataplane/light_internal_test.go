//go:build !heavy

package dataplane

// plannerSeeds is the count of "make test".
const plannerSeeds = 4
