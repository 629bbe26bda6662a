package access

import (
	"fmt"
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

// String returns the name that configuration files use.
func (r Role) String() string {
	switch r {
	case RoleNone:
		return "none"
	case RoleViewer:
		return "viewer"
	case RoleOperator:
		return "operator"
	case RoleAdmin:
		return "admin"
	}
	return fmt.Sprintf("Role(%d)", uint8(r))
}

// ParseRole reads the name of a role in any letter case; the empty name is RoleNone.
func ParseRole(name string) (Role, error) {
	switch strings.ToLower(name) {
	case "", "none":
		return RoleNone, nil
	case "viewer":
		return RoleViewer, nil
	case "operator":
		return RoleOperator, nil
	case "admin":
		return RoleAdmin, nil
	}
	return RoleNone, fmt.Errorf("no such role: %q (none, viewer, operator, admin)", name)
}
