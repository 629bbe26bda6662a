//go:build heavy

package keyorder

// seeds is the count of "make interop".
const seeds = 200
