package access

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Role says what a caller may do at the management endpoint. Each role includes the ones
// before it.
type Role uint8

// The roles. The zero value may do nothing.
const (
	RoleNone     Role = iota
	RoleViewer        // reads; userinfo in addresses is masked
	RoleOperator      // edits the table, sees addresses as written
	RoleAdmin         // everything
)

// roleNames has the names that configuration files use.
var roleNames = []string{RoleNone: "none", RoleViewer: "viewer", RoleOperator: "operator", RoleAdmin: "admin"}

func (r Role) String() string {
	if r <= RoleAdmin {
		return roleNames[r]
	}
	return fmt.Sprintf("Role(%d)", uint8(r))
}

// ParseRole reads the name of a role in any letter case; the empty name is RoleNone.
func ParseRole(name string) (Role, error) {
	if i := slices.Index(roleNames, cmp.Or(strings.ToLower(name), "none")); i >= 0 {
		return Role(i), nil
	}
	return RoleNone, fmt.Errorf("no such role: %q (none, viewer, operator, admin)", name)
}
