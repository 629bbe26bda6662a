package admin

import (
	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// SetObject sets one object of the table. An empty Text removes the object. Code that acts on an
// object must follow the table with Table.OnChange, because a rollback changes objects too.
type SetObject struct {
	Name, Text string
	Words      string // the history entry: the command as an operator would type it

	// Check, if not nil, runs under the table's writer lock. An error from it refuses the command.
	Check func(*routetable.Snapshot) error
}

func (SetObject) operation() string { return "SET-OBJECT" }
func (SetObject) role() access.Role { return access.RoleOperator }

func (c SetObject) plan(s *routetable.Snapshot) ([]routetable.Op, error) {
	if c.Check != nil {
		if err := c.Check(s); err != nil {
			return nil, err
		}
	}
	return []routetable.Op{{Verb: routetable.VerbObject, Object: c.Name, Text: c.Text}}, nil
}
