// Package compat tests the promises made with releases: the stored data of each still opens, and the
// commands, flags, configuration keys, HTTP routes and metrics of the last one are still there. Read
// first: TestReleasedStateOpens in data_test.go. The package has only tests.
package compat
