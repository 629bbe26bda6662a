package routetable

// LinkExplanation says what takes the links that clients attach to an address.
type LinkExplanation struct {
	Senders   LinkFate `json:"senders"`
	Receivers LinkFate `json:"receivers"`

	// Standby lists the hops of the standby routes. A passed link is also attached at one of them.
	Standby []string `json:"standby,omitempty"`

	// Homes lists the listeners that have a home. A running router fills it.
	Homes []Home `json:"homes,omitempty"`
}

// LinkFate is the result of [Snapshot.LookupLink] for one kind of link.
type LinkFate struct {
	Claim   Claim    `json:"claim"`
	Pattern string   `json:"pattern,omitempty"` // of the link routes
	Pick    Pick     `json:"pick,omitempty"`
	Hops    []string `json:"hops,omitempty"` // canonical texts; a link is attached at one of them
}

// Home is the link route to which a listener passes the links that no route claims.
type Home struct {
	Listener string   `json:"listener"`
	Name     string   `json:"name"`
	Hops     []string `json:"hops"` // empty if no link route has the name
}

// explainLinks returns what takes the links to an address.
func (s *Snapshot) explainLinks(addr string) *LinkExplanation {
	x := &LinkExplanation{Senders: s.linkFate(addr, true), Receivers: s.linkFate(addr, false)}
	for _, m := range s.LookupStandby(addr, nil).Matches {
		x.Standby = append(x.Standby, m.Hop.Text)
	}
	return x
}

func (s *Snapshot) linkFate(addr string, isSender bool) LinkFate {
	g, claim := s.LookupLink(addr, isSender)
	fate := LinkFate{Claim: claim, Pattern: g.Pattern, Pick: g.Pick}
	for _, m := range g.Matches {
		fate.Hops = append(fate.Hops, m.Hop.Text)
	}
	return fate
}

// AddHome notes that a listener has a home, and looks its name up.
func (x *Explanation) AddHome(listener, name string) {
	if x.Links == nil {
		x.Links = x.table.explainLinks(x.Address)
	}
	hops := append([]string{}, x.table.linkFate(name, false).Hops...)
	x.Links.Homes = append(x.Links.Homes, Home{Listener: listener, Name: name, Hops: hops})
}
