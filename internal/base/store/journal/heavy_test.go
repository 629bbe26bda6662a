//go:build heavy

package journal

// crashStep makes "make interop" try a fault at every call.
const crashStep = 1
