package mesh

import (
	"math"
	"strings"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// This file holds the workarounds for differences between the Rembus clients.

// overwritten is the WebSocket close code for a connection whose name has connected again. With any
// other code, rembus.python reconnects and displaces its successor.
const overwritten = 4000

// detectDialect recognises rembus.js by its long ids and by maps whose length always has two bytes.
func (c *conn) detectDialect(f *wire.Frame) {
	if f.ID.Len() != wire.MaxIDSize || f.ID.Form != wire.IDBytes {
		return
	}
	c.longIDs.Store(true)
	if f.Data[0] == wire.MajorMap<<5|25 {
		c.noFlags.Store(true)
	}
}

// adaptID returns an id in a length that the peer can answer. The caller holds s.mu.
func (s *session) adaptID(id wire.ID) wire.ID {
	if s.isNative() || (id.Len() == wire.MaxIDSize && s.conn != nil && s.conn.longIDs.Load()) {
		return id
	}
	return id.Short()
}

// adaptHeader limits the flags and id of a publish to what the peer supports. s.mu must be held.
func (s *session) adaptHeader(f *wire.Frame) {
	switch c := s.conn; {
	case c != nil && c.noFlags.Load():
		f.Flags = 0
	case c != nil && c.json.Load(): // no JSON client reads slots
		f.Flags &^= wire.FlagSlot
	}
	f.ID = s.adaptID(f.ID)
	f.HasID = f.Flags != 0
}

// isRoutersOnly reports whether a publish's id was added by a router, because the publisher gave
// none. Such an id is short, whereas the id in a component's own publish with a slot is long and
// unique.
func isRoutersOnly(flags byte, id wire.ID) bool {
	return flags == wire.FlagSlot && id.Len() == wire.ShortIDSize
}

// installsCode reports whether method is one of the built-in methods through which Rembus.jl and
// rembus.python run code that a caller sends. Their components list these methods automatically.
func installsCode(method string) bool {
	for _, prefix := range []string{"python_service_", "python_subscriber_", "julia_service_", "julia_subscriber_"} {
		if verb, ok := strings.CutPrefix(method, prefix); ok {
			return verb == "install" || verb == "uninstall" || verb == "list"
		}
	}
	return false
}

// finite replaces an infinite look-back, which JSON would turn into a null that breaks
// rembus.python.
func (cmd command) finite() *command {
	if cmd.LookBack != nil && math.IsInf(float64(*cmd.LookBack), 1) {
		far := numeric(math.MaxFloat64)
		cmd.LookBack = &far
	}
	return &cmd
}
