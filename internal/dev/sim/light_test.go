//go:build !heavy

package sim

// defaultSeeds is the count of "make test". heavy_test.go has that of "make interop".
const defaultSeeds = 12
