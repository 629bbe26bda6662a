package admin

import (
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// A short request must not cost much memory or time. The checks here run before that cost arises.

// A value takes a few bytes on the wire, and up to some hundreds once it is decoded. A valid request of
// 16 MiB stays within these limits.
const (
	maxBodyValues = 30 * maxApplyOps
	maxBodyMaps   = 2 * maxApplyOps
)

// BodyBudget returns what the body of one request may hold.
func BodyBudget() wire.Budget { return wire.Budget{Values: maxBodyValues, Maps: maxBodyMaps} }

// CheckBudget refuses a request whose body has exceeded its BodyBudget.
func CheckBudget(left wire.Budget) error {
	if left.IsExceeded() {
		return refuse(StatusTooLarge, "the request has more than %d values, or more than %d maps: change more than %d routes by a load",
			maxBodyValues, maxBodyMaps, maxApplyOps)
	}
	return nil
}

// CheckWhens refuses a command that gives a route a new when which is too costly. Rollbacks and the
// configured table files are not checked, since their routes may be older than the limit.
func CheckWhens(cmd Command, s *routetable.Snapshot) error {
	switch cmd := cmd.(type) {
	case Add:
		return checkWhen(&cmd.Route, s)
	case Insert:
		return checkWhen(&cmd.Route, s)
	case Replace:
		return checkWhen(&cmd.Route, s)
	case ReplaceAll:
		return checkWhen(&cmd.Route, s)
	case Set:
		return checkWhen(&cmd.Route, s)
	case Load:
		for r := range cmd.File.WithWhen {
			if err := checkWhen(r, s); err != nil {
				return err
			}
		}
	case Apply:
		for _, part := range cmd.Commands {
			if err := CheckWhens(part, s); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkWhen(r *routetable.Route, s *routetable.Snapshot) error {
	if err := s.CheckWhen(r); err != nil {
		return refuse(StatusBadRequest, "a route of %q: %v", r.Pattern, err)
	}
	return nil
}
