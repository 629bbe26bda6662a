package routetable

import "testing"

func TestThePurposeOfARevision(t *testing.T) {
	move := Purpose{Kind: RevisionMove, Move: "move A B amqp://new", Subject: "move A B"}
	for command, want := range map[string]Purpose{
		"":                                       {Kind: RevisionEdit},
		"add move amqp://b":                      {Kind: RevisionEdit},
		"add A null --note promoted":             {Kind: RevisionEdit},
		"load of 3 routes --merge":               {Kind: RevisionLoad},
		"clear":                                  {Kind: RevisionClear},
		"rollback 7":                             {Kind: RevisionRollback},
		"undo A":                                 {Kind: RevisionUndo},
		"canary A amqp://b, 5%":                  {Kind: RevisionCanary},
		"canary A amqp://b, promoted":            {Kind: RevisionCanary, Result: CanaryPromoted},
		"canary A amqp://b, taken back":          {Kind: RevisionCanary, Result: CanaryTakenBack},
		"move A B amqp://new":                    move,
		"move A B amqp://new: source add c x":    move,
		"move A B amqp://new: source delete c x": move,
		"retire amqp://old amqp://new":           {Kind: RevisionRetire, Move: "retire amqp://old amqp://new", Subject: "retire amqp://old"},
	} {
		if got := (Revision{Command: command}).Purpose(); got != want {
			t.Errorf("%q: got %+v, want %+v", command, got, want)
		}
	}
}
