package routetable

import (
	"regexp"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/address"
)

// IsMasked reports whether the userinfo of an address is the "***" of [MaskUserinfo].
//
// It serves the router itself.
func IsMasked(text string) bool {
	before, after, found := strings.Cut(text, address.Mask+"@")
	return found && MaskUserinfo(before+"user@"+after) == text
}

// FirstWithBadLogin returns the first route whose address [IsMasked] or whose pattern [HasPassword],
// or nil. It decodes no other route.
//
// It serves the router itself.
func (f *File) FirstWithBadLogin() *Route {
	return f.first(func(pattern, address string) bool { return IsMasked(address) || HasPassword(pattern) })
}

// first returns the first route that satisfies the predicate is, or nil.
func (f *File) first(is func(pattern, address string) bool) *Route {
	for i := range f.Routes {
		if is(f.Routes[i].Pattern, f.Routes[i].Address) {
			return &f.Routes[i]
		}
	}
	for _, rec := range f.records {
		if is(rec.pattern(), rec.address()) {
			return decodeRecord(rec, 0)
		}
	}
	return nil
}

// urlLogin matches a URL from its "://" to the end of a login with a password. Its group is the
// password, which may have an unescaped slash or "@". It does not run past the end of a quoted string.
var urlLogin = regexp.MustCompile(`://[^\s/:"\[]*:((?:[^\s@"\\]|\\.)+)@(?:[^\s/@"]*@)*`)

// notPassword matches what only stands in the place of a password: wildcards, or a port and a name.
var notPassword = regexp.MustCompile(`^[*%]+$|^[0-9*%]+/`)

// maskPasswords replaces the login of each URL in a text by "***", if that login has a password.
func maskPasswords(text string) string {
	if !strings.Contains(text, "@") {
		return text
	}
	return urlLogin.ReplaceAllStringFunc(text, func(login string) string {
		if notPassword.MatchString(urlLogin.FindStringSubmatch(login)[1]) {
			return login
		}
		return "://" + address.Mask + "@"
	})
}

// HasPassword reports whether a pattern is a URL with a password. A router and routectl refuse such
// a pattern in an edit. The table itself only warns, so that stored tables still load.
//
// It serves the router itself.
func HasPassword(pattern string) bool { return maskPasswords(pattern) != pattern }

// PasswordInPattern says what is wrong with a pattern that [HasPassword].
//
// It serves the router itself.
const PasswordInPattern = "the pattern is a URL with a password: put the pattern first and the address second, or take the password out"

// replyAddress matches a generated reply address. Its group captures the part that is not secret.
var replyAddress = regexp.MustCompile(`(\$reply/[^\s/]+/(?:rembus/)?)[0-9a-f]{16,}`)

// MaskSecrets hides the passwords of URLs in a text, and the random part of each reply address.
// Anybody who knows such an address may send to it.
//
// It serves the router itself.
func MaskSecrets(text string) string {
	text = maskPasswords(text)
	if !strings.Contains(text, "$reply/") {
		return text
	}
	return replyAddress.ReplaceAllString(text, "${1}"+address.Mask)
}

// hidesLogin reports whether an address has a login that the scope's own addresses do not spell out.
func (sc *Scope) hidesLogin(text string) bool {
	if MaskUserinfo(text) == text {
		return IsMasked(text)
	}
	login, rest, _ := strings.Cut(text, "@")
	host, _, _ := strings.Cut(rest, "/")
	server := key(login+"@"+host) + "/"
	return !slices.ContainsFunc(sc.addresses, func(e span) bool { return strings.HasPrefix(e.text+"/", server) })
}

// withoutGuess replaces the login of an address with one that matches no route. An address that is
// already masked is returned unchanged.
func withoutGuess(text string) string {
	if IsMasked(text) {
		return text
	}
	return strings.Replace(MaskUserinfo(text), address.Mask+"@", address.Mask+":"+address.Mask+"@", 1)
}

// UnmaskAddress resolves an address that the scope's operator gave for a pattern. A login that is
// hidden from this operator is treated as "***", so that no response distinguishes a right guess
// from a wrong one. If exactly one route of the pattern in s looks the same when masked,
// UnmaskAddress returns that route's address. The scope may be nil.
func (sc *Scope) UnmaskAddress(pattern, text string, s *Snapshot) string {
	if sc == nil || !sc.hidesLogin(text) {
		return text
	}
	var alike []string
	routes, _ := s.RowsOf(pattern, s.Len())
	for _, r := range routes {
		if key(MaskUserinfo(r.Address)) == key(MaskUserinfo(text)) && sc.hidesLogin(r.Address) {
			alike = append(alike, r.Address)
		}
	}
	alike = slices.Compact(alike) // A standby route may share its address.
	if len(alike) == 1 {
		return alike[0]
	}
	return withoutGuess(text)
}

// Unmask is [Scope.UnmaskAddress] for a file. Routes that look the same get their logins in table order.
// The scope's operator can thus load a table that it has stored. The scope may be nil.
func (sc *Scope) Unmask(f *File, s *Snapshot) *File {
	if sc == nil || f.first(func(_, address string) bool { return sc.hidesLogin(address) }) == nil {
		return f
	}
	type seen struct{ pattern, address string }
	hidden := map[seen][]string{}
	for r := range s.Routes() {
		masked := MaskUserinfo(r.Address)
		if masked != r.Address && (!sc.Covers(r.Pattern) || sc.hidesLogin(r.Address)) {
			hidden[seen{r.Pattern, masked}] = append(hidden[seen{r.Pattern, masked}], r.Address)
		}
	}
	whole := &File{Match: f.Match, HasMatch: f.HasMatch, owners: f.owners}
	for r := range f.All() {
		route := *r
		key := seen{r.Pattern, MaskUserinfo(r.Address)}
		switch addresses := hidden[key]; {
		case !sc.hidesLogin(r.Address):
		case len(addresses) > 0:
			route.Address = addresses[0]
			hidden[key] = addresses[1:]
		default:
			route.Address = withoutGuess(r.Address)
		}
		whole.Routes = append(whole.Routes, route)
	}
	return whole
}
