package routetable

import (
	"slices"
	"strings"
)

// RevisionKind names the command that a revision is a step of.
//
// It serves the router itself.
type RevisionKind string

// The kinds of revisions.
const (
	RevisionEdit     RevisionKind = "edit" // any command without a kind of its own
	RevisionCanary   RevisionKind = "canary"
	RevisionClear    RevisionKind = "clear"
	RevisionLoad     RevisionKind = "load"
	RevisionMove     RevisionKind = "move"
	RevisionRetire   RevisionKind = "retire"
	RevisionRollback RevisionKind = "rollback"
	RevisionUndo     RevisionKind = "undo"
)

// The command of a canary's last edit ends with one of these.
const (
	CanaryPromoted  = "promoted"
	CanaryTakenBack = "taken back"
)

// Purpose says what a revision was made for.
//
// It serves the router itself.
type Purpose struct {
	// Kind is never empty.
	Kind RevisionKind
	// Move is the command that all steps of a move or a retirement share. It is empty for other kinds.
	Move string
	// Subject is Move without its destination, so a move back has the same.
	Subject string
	// Result is CanaryPromoted or CanaryTakenBack for a canary's last edit.
	Result string
}

// Purpose classifies the revision. Every release has stored only the command's words, and nothing else
// reads a kind from them.
//
// It serves the router itself.
func (r Revision) Purpose() Purpose {
	verb, _, _ := strings.Cut(r.Command, " ")
	p := Purpose{Kind: RevisionKind(verb)}
	switch p.Kind {
	case RevisionMove, RevisionRetire:
		p.Move, _, _ = strings.Cut(r.Command, ": source add ") // The edit of a carrier has such a suffix.
		p.Move, _, _ = strings.Cut(p.Move, ": source delete ")
		p.Subject, _, _ = strings.CutLast(p.Move, " ")
	case RevisionCanary:
		results := []string{CanaryPromoted, CanaryTakenBack}
		if i := slices.IndexFunc(results, func(result string) bool { return strings.HasSuffix(r.Command, result) }); i >= 0 {
			p.Result = results[i]
		}
	case RevisionClear, RevisionLoad, RevisionRollback, RevisionUndo:
	default:
		p.Kind = RevisionEdit
	}
	return p
}
