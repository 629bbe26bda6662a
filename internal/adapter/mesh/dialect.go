package mesh

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"math"
	"strings"
)

// The clients of Rembus differ, and what one says another may not survive. This is where each is served in its own way.

// usualID is how long ids are in Rembus.jl and rembus.python, which can answer to no others.
const usualID = 8

// overwritten is the code that closes a WebSocket whose name has connected again. With any other rembus.python comes back, and ends its successor.
const overwritten = 4000

// detectDialect notes what a command tells of the client that gives it. rembus.js is known by long ids together with its encoder's maps, whose length has two bytes
// however short they are.
func (c *conn) detectDialect(f *Frame) {
	if f.ID.n != maxID || f.ID.kind != idBytes {
		return
	}
	c.longIDs.Store(true)
	if f.Data[0] == majorMap<<5|25 {
		c.noFlags.Store(true)
	}
}

// adaptID gives another's id as the twin can answer to it. Called under the lock.
func (s *session) adaptID(id ID) ID {
	if s.nativeID.Load() != 0 || id.n == maxID && s.conn != nil && s.conn.longIDs.Load() {
		return id
	}
	return id.usual()
}

// adaptHeader makes the flags and the id of a publish what the twin can take. Called under the lock.
func (s *session) adaptHeader(f *Frame) {
	switch c := s.conn; {
	case c != nil && c.noFlags.Load():
		f.Flags = 0
	case c != nil && c.json.Load(): // no client reads a slot there
		f.Flags &^= flagSlot
	}
	f.ID, f.HasID = s.adaptID(f.ID), f.Flags != 0
}

// usual is the id cut, or filled with zeros, to the usual length.
func (id ID) usual() ID {
	id.n, id.kind = usualID, idBytes
	clear(id.b[usualID:])
	return id
}

// unique is the id with random bytes behind it, which usual takes off again. Routers tell publishes apart by their ids, and those of clients do not serve for
// that: rembus.python gives all of one slot the same, and clients of JSON count from 1.
func (id ID) unique() ID {
	if id.n == maxID && id.kind == idBytes { // a UUID
		return id
	}
	tail := randomID()
	id.n, id.kind = maxID, idBytes
	copy(id.b[usualID:], tail.Bytes())
	return id
}

// isRoutersOnly tells whether a publish of a router of our kind has its id for routers alone. A slot that a component has given has a unique one.
func isRoutersOnly(flags byte, id ID) bool { return flags == flagSlot && id.n == usualID }

// hasPin tells whether a register shows the pin of its tenant: as it is, hashed with the name (rembus.python 0.9), or backwards in the first four bytes of its id
// (rembus.js).
func hasPin(f *Frame, pin string) bool {
	same := func(a, b []byte) bool { return subtle.ConstantTimeCompare(a, b) == 1 }
	hashed := sha256.Sum256(appendText(appendText([]byte{majorArray<<5 | 2}, pin), f.Name))
	digits, err := hex.DecodeString(pin)
	id := f.ID.b
	inID := err == nil && f.ID.n == maxID && same(digits, []byte{id[3], id[2], id[1], id[0]})
	return pin != "" && (same(f.Pin, []byte(pin)) || same(f.Pin, hashed[:]) || inID)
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
