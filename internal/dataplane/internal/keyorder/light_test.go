//go:build !heavy

package keyorder

// seeds is the count of "make test".
const seeds = 20
