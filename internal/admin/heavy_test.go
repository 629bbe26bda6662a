//go:build heavy

package admin_test

// watcherRounds is the count of "make interop".
const watcherRounds = 20
