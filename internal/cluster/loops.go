package cluster

import (
	"bytes"
	"slices"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// An entry must have the same result at every member, whatever its release, and releases up to 0.4.0
// accept a loop that a glob of several names closes. So the log accepts it too (see routetable.ReadOps),
// and the member that proposes the edit refuses it.

// uncheckedOf returns the ops if they may add such a glob, and otherwise nil. data is their encoding,
// which has each pattern as text. A false alarm costs only a rehearsal.
func uncheckedOf(ops []routetable.Op, data []byte) []routetable.Op {
	hasGlob := bytes.Contains(data, []byte("glob:")) && bytes.Contains(data, []byte("{"))
	hasRollback := slices.ContainsFunc(ops, func(op routetable.Op) bool { return op.Verb == routetable.VerbRollback })
	if hasGlob || hasRollback {
		return ops
	}
	return nil
}

// checkLoops rehearses a proposal's unchecked ops on the table that they will meet, and returns its refusal.
func (m *Member) checkLoops(p *proposal) error {
	if p.unchecked == nil {
		return nil
	}
	_, err := m.shared.Rehearse(func(s *routetable.Snapshot) ([]routetable.Op, error) {
		if p.edit.IfRevision != nil {
			return p.unchecked, admin.AtRevision(s, *p.edit.IfRevision)
		}
		return p.unchecked, nil
	})
	return err
}
