//go:build !heavy

package journal

// crashStep makes "make test" try a fault at every seventh call. "make interop" tries every call.
const crashStep = 7
