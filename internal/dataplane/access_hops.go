package dataplane

import "github.com/fingerpost/fingerpost/internal/access"

// A hop that this node has dialled may attach links too, but has not logged in. It gets the first of
// these accounts that exists: the one that the node has given its peer, its entry in Hops.By, or a
// default that depends on who could have chosen that hop.

// grants returns what a peer may do on links that it attaches. A peer that no route names is known
// only from senders' direct URLs. It may be a server that those senders control, so it gets no more
// rights than any client. If scoped operators exist, the same holds for every peer without an entry
// in Hops, since a scoped operator may have written its route.
func (p *peer) grants() *access.Account {
	a := p.node.access.Load()
	listed := p.node.hops.settings.Load().accounts[HopKey(&p.endpoint)]
	switch {
	case p.account != nil:
		return p.account
	case listed != nil:
		return listed
	case p.named.Load() && !a.hasTeams():
		return &access.Account{Send: access.GrantsOfPubSub(), Receive: access.GrantsOfPubSub()}
	case !a.hasLogins():
		return &access.Account{}
	}
	return &access.Account{Send: nobody(), Receive: nobody()}
}

// hasTeams reports whether a scoped operator could log in.
func (a *accessRules) hasTeams() bool {
	users, ok := a.Users.(interface{ HasScopedOperators() bool })
	return a.Tokens != nil || (ok && users.HasScopedOperators())
}

// accountsOf returns the account for each entry of h.By, keyed by HopKey.
func accountsOf(h Hops) map[string]*access.Account {
	accounts := map[string]*access.Account{}
	for key, hop := range h.By {
		if hop != nil {
			accounts[key] = &access.Account{Send: grantsOfHop(hop.Send), Receive: grantsOfHop(hop.Receive)}
		}
	}
	return accounts
}

func grantsOfHop(patterns []string) *access.Grants {
	if patterns == nil {
		return access.GrantsOfPubSub()
	}
	g, err := access.NewGrants(patterns)
	if err != nil {
		return nobody()
	}
	return g
}

// updateAccounts gives open connections to hops the grants that are now in force.
func (hs *hopSet) updateAccounts() {
	for _, c := range hs.node.connections() {
		if c.dialled != nil && c.dialled.account == nil {
			c.transport.Do(func() { c.account = c.dialled.grants() })
		}
	}
}
