//go:build !heavy

package relay

// queueRounds is the count of "make test". heavy_test.go has that of "make interop".
const queueRounds = 30
