//go:build unix

package app

import (
	"log/slog"
	"slices"
	"syscall"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// spareDescriptors are reserved for uses other than clients: hops, files and HTTP.
const spareDescriptors = 200

// maxFiles returns how many files the process may have open. The Go runtime has already raised the
// soft limit to the hard one.
func maxFiles() (n uint64, ok bool) {
	var have syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &have)
	return uint64(have.Cur), err == nil
}

// withinDescriptors lowers the connection limit to fit the open file limit. An excess client then
// gets an error, and the state directory, tables, hops and /healthz keep working. Otherwise clients
// could use up all descriptors.
func withinDescriptors(l dataplane.Limits, files, perClient uint64) dataplane.Limits {
	room := files / 2
	if files > 2*spareDescriptors {
		room = files - spareDescriptors
	}
	room /= perClient
	if uint64(l.WithDefaults().Connections) > room {
		l.Connections = max(int(room), 1)
	}
	return l
}

// boundByDescriptors returns the limits that fit the open file limit, and logs a warning if they
// are lower than configured.
func boundByDescriptors(log *slog.Logger, l dataplane.Limits, listeners []Listener) dataplane.Limits {
	files, ok := maxFiles()
	if !ok {
		return l
	}
	perClient := 1
	if slices.ContainsFunc(listeners, func(l Listener) bool { return l.Home != "" }) {
		perClient = 2 // The second is the client's connection to the broker.
	}
	bound := withinDescriptors(l, files, uint64(perClient))
	if want := l.WithDefaults().Connections; bound.Connections != l.Connections {
		log.Warn("the open file limit (ulimit -n) is too low for limits.connections: accepting fewer connections",
			"files", files, "wanted", want*perClient+spareDescriptors, "connections", bound.Connections, "do", "ulimit -n")
	}
	return bound
}
