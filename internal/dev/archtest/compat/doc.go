// Package compat tests the promises made with each release: its stored data still opens, and its Go
// API, commands, flags, configuration keys, HTTP routes and metrics are still there. Read first:
// TestReleasedStateOpens in data_test.go. The package has only tests.
package compat
