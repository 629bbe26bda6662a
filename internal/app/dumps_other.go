//go:build !unix

package app

func forbidDumps() error { return nil }
