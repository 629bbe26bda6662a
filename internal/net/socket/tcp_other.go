//go:build !linux

package socket

func readTCPState(int) (TCPState, bool) { return TCPState{}, false }
