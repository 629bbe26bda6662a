//go:build !heavy

package admin_test

// watcherRounds is the count of "make test". heavy_test.go has that of "make interop".
const watcherRounds = 4
