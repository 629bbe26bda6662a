package mesh

import (
	"math"
	"strings"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
)

// The clients of Rembus differ, and what one says another may not survive. This is where each is served in its own way.

// overwritten is the code that closes a WebSocket whose name has connected again. With any other rembus.python comes back, and ends its successor.
const overwritten = 4000

// detectDialect notes what a command tells of the client that gives it. rembus.js is known by long ids together with its encoder's maps, whose length has two bytes
// however short they are.
func (c *conn) detectDialect(f *wire.Frame) {
	if f.ID.Len() != wire.MaxIDSize || f.ID.Form != wire.IDBytes {
		return
	}
	c.longIDs.Store(true)
	if f.Data[0] == wire.MajorMap<<5|25 {
		c.noFlags.Store(true)
	}
}

// adaptID gives another's id as the twin can answer to it. Called under the lock.
func (s *session) adaptID(id wire.ID) wire.ID {
	if s.nativeID.Load() != 0 || id.Len() == wire.MaxIDSize && s.conn != nil && s.conn.longIDs.Load() {
		return id
	}
	return id.Short()
}

// adaptHeader makes the flags and the id of a publish what the twin can take. Called under the lock.
func (s *session) adaptHeader(f *wire.Frame) {
	switch c := s.conn; {
	case c != nil && c.noFlags.Load():
		f.Flags = 0
	case c != nil && c.json.Load(): // no client reads a slot there
		f.Flags &^= wire.FlagSlot
	}
	f.ID, f.HasID = s.adaptID(f.ID), f.Flags != 0
}

// isRoutersOnly tells whether a publish of a router of our kind has its id for routers alone. A slot that a component has given has a unique one.
func isRoutersOnly(flags byte, id wire.ID) bool {
	return flags == wire.FlagSlot && id.Len() == wire.ShortIDSize
}

// installsCode tells whether a method is one of those by which every component of Rembus.jl and rembus.python runs code that a caller sends. They list them
// among their own without being asked to.
func installsCode(method string) bool {
	for _, prefix := range []string{"python_service_", "python_subscriber_", "julia_service_", "julia_subscriber_"} {
		if verb, ok := strings.CutPrefix(method, prefix); ok {
			return verb == "install" || verb == "uninstall" || verb == "list"
		}
	}
	return false
}

// finite is a command as JSON can say it: infinity would be null there, on which rembus.python fails.
func (cmd command) finite() *command {
	if cmd.LookBack != nil && math.IsInf(float64(*cmd.LookBack), 1) {
		far := numeric(math.MaxFloat64)
		cmd.LookBack = &far
	}
	return &cmd
}
