package admin

import "github.com/fingerpost/fingerpost/routetable"

// checkUnmasked refuses an address as a viewer sees it, since storing it would replace the real
// password. The stored password is not put back instead, because a load can be planned on a table
// that no longer has it. Commands that only name a route are not checked, so that a route which an
// earlier release stored with a mask can still be changed and deleted.
func checkUnmasked(pattern string, addresses ...string) error {
	for _, address := range addresses {
		if routetable.IsMasked(address) {
			return refuse(StatusBadRequest, "the address %.200q of the pattern %.200q has *** in place of its login: "+
				"write the real user and password, or list or export the routes as an operator without an edit list", address, pattern)
		}
	}
	return nil
}
