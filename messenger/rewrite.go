package messenger

import (
	"strings"

	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// stripUserinfo removes the user and password from an address. The scheme, brackets, "~", port and
// name stay as written.
//
//	[scheme://][user[:password]@]host[:port][/name]  →  [scheme://]host[:port][/name]
//
// It removes everything up to the last "@" before the name, so that an unescaped "@" in a password
// leaks no part of the password. If the password of an amqp URL has an unescaped "/", the host and
// port are ambiguous, and the result is an [*AddressError]. Names with a reserved scheme
// (topic:a@b) have no userinfo.
func stripUserinfo(address string) (string, error) {
	if strings.IndexByte(address, '@') < 0 {
		return address, nil
	}
	if _, ok := routeaddress.ReservedScheme(address); ok {
		return address, nil
	}
	start := authorityStart(address)
	authority, name, hasName := strings.Cut(address[start:], "/")
	if i := strings.LastIndexByte(authority, '@'); i >= 0 {
		return address[:start] + address[start+i+1:], nil
	}
	mayHideUserinfo := hasName && start > 0 && strings.IndexByte(name, '@') >= 0
	if i := strings.LastIndexByte(authority, ':'); mayHideUserinfo && i >= 0 {
		if port := authority[i+1:]; !routeaddress.AllDigits(port) && !strings.HasSuffix(authority, "]") {
			return "", &AddressError{Address: address[:start] + "***", What: "userinfo with a raw slash: write %2F"}
		}
	}
	return address, nil
}

// authorityStart returns the index just after "scheme://", or 0 if the address has no scheme.
func authorityStart(address string) int {
	if i := strings.IndexByte(address, '/'); i > 0 && address[i-1] == ':' && strings.HasPrefix(address[i:], "//") {
		return i + 2
	}
	return 0
}

// isEndpoint reports whether an address names a peer by itself, as an amqp URL or a host with a
// port does. A bare word is a name, not a host.
func isEndpoint(address string, hop *routetable.Hop) bool {
	if !hop.IsDialled() {
		return false
	}
	start := authorityStart(address)
	if start > 0 {
		return true
	}
	authority, _, _ := strings.Cut(address, "/")
	authority = authority[strings.LastIndexByte(authority, '@')+1:]
	i := strings.LastIndexByte(authority, ':')
	return i >= 0 && routeaddress.AllDigits(authority[i+1:])
}
