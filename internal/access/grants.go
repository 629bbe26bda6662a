package access

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	routeaddress "github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// Account holds the rights of a client, however it has logged in.
type Account struct {
	Name    string
	Role    Role
	Send    *Grants // the addresses that it may send to
	Receive *Grants // the addresses that it may receive from

	// Expires is when the token that proved the account expires. It is zero for every other login.
	Expires time.Time

	// Edits limits an operator to some routes. nil means no limit. It is a pointer so that Account
	// stays comparable.
	Edits *EditLists
}

// HasToken reports whether a token proved the account. Name then does not name a user of the router.
func (a *Account) HasToken() bool { return !a.Expires.IsZero() }

// EditLists are the lists of a scoped operator. They are immutable.
type EditLists struct {
	Edit []string // the names that its routes may match; empty allows none
	// EditTo lists the addresses that its routes may lead to. nil allows the address null, and
	// route: followed by any entry of Edit.
	EditTo []string
}

// Names returns the patterns that stand for a missing send or receive list. They are the entries
// of Edit without a scheme, since only a list of its own gives an account a scheme.
func (l *EditLists) Names() []string {
	names := []string{}
	for _, entry := range l.Edit {
		if _, hasScheme := routeaddress.ReservedScheme(entry); !hasScheme && routetable.ValidatePattern(entry) == nil {
			names = append(names, entry)
		}
	}
	return names
}

// CheckEdit returns why a text cannot be an entry of EditLists.Edit, or nil.
func CheckEdit(entry string) error { return routetable.CheckScopeName(entry) }

// CheckEditTo returns why a text cannot be an entry of EditLists.EditTo, or nil.
func CheckEditTo(entry string) error { return routetable.CheckScopeAddress(entry) }

// IsScoped reports whether the account has an edit or an edit-to list.
func (a *Account) IsScoped() bool { return a.Edits != nil }

// WithDefaults returns the account with EditLists.Names in place of each missing list, if it is
// scoped. It does not change a.
func (a *Account) WithDefaults() *Account {
	if !a.IsScoped() || (a.Send != nil && a.Receive != nil) {
		return a
	}
	own, _ := NewGrants(a.Edits.Names()) // The names are valid patterns.
	limited := *a
	limited.Send = cmp.Or(a.Send, own)
	limited.Receive = cmp.Or(a.Receive, own)
	return &limited
}

// Scope returns what the account may edit, or nil if it is not scoped. With an invalid entry it may
// edit nothing.
func (a *Account) Scope() *routetable.Scope {
	if !a.IsScoped() {
		return nil
	}
	if scope, err := routetable.NewScope(a.Edits.Edit, a.Edits.EditTo); err == nil {
		return scope
	}
	return &routetable.Scope{}
}

// Grants are the addresses that a client may name. Nil allows all plain names and no scheme.
// Grants are immutable.
type Grants struct {
	table   *routetable.Table // one route for each pattern; nil allows all plain names
	schemes []string          // the schemes whose names are all allowed
	pubSub  bool              // the names of every publish-subscribe scheme are allowed

	patterns     entries // the patterns in table
	hasEveryName bool    // one of the patterns is a wildcard alone
}

// NewGrants returns grants for patterns in the table's dialects, such as "orders/*",
// "topic:orders.#" or "glob:eu/{a,b}". As in the table, a pattern matches the names of a scheme
// only if it begins with that scheme. An empty list allows no address.
func NewGrants(patterns []string) (*Grants, error) {
	g := &Grants{table: routetable.New(), patterns: slices.Clone(patterns), hasEveryName: slices.ContainsFunc(patterns, matchesEveryName)}
	for _, p := range patterns {
		if _, err := g.table.Add(p, routetable.NullAddress); err != nil {
			return nil, fmt.Errorf("pattern %q: %w", p, err)
		}
	}
	return g, nil
}

// GrantsOfSchemes returns grants for all plain names, and for all names of the given schemes.
func GrantsOfSchemes(schemes ...string) *Grants { return &Grants{schemes: schemes} }

// GrantsOfPubSub returns grants of all plain names and all names of publish-subscribe schemes.
func GrantsOfPubSub() *Grants { return &Grants{pubSub: true} }

// Allow reports whether a client may use an address. Reply addresses are always allowed, because
// they cannot be guessed, and are shown only to users who may edit every route.
func (g *Grants) Allow(address string) bool {
	if strings.HasPrefix(address, ReplyPrefix) {
		return true
	}
	return g.Cover(address)
}

// Cover is Allow with no exception for replies.
func (g *Grants) Cover(address string) bool {
	if g != nil && g.table != nil {
		var found [1]routetable.Group
		return len(g.table.Snapshot().LookupInto(found[:0], address, nil)) > 0
	}
	if strings.IndexByte(address, ':') < 0 { // Most addresses have no scheme, and need no lookup.
		return true
	}
	scheme, reserved := routeaddress.ReservedScheme(address)
	return !reserved || (g != nil && (slices.Contains(g.schemes, scheme) || (g.pubSub && routeaddress.IsPubSub(scheme))))
}

// Lists reports whether the grants were made of patterns, and one of these matches the address.
func (g *Grants) Lists(address string) bool { return g != nil && g.table != nil && g.Cover(address) }

// ReplyPrefix begins the addresses that are made for dynamic sources.
const ReplyPrefix = "$reply/"
