package ctl

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// preview is what a router adds to the result of a dry run.
type preview struct {
	Diff   []differenceRow `json:"diff"`            // the first routes that would change
	Match  []string        `json:"match,omitempty"` // before and after, if the match mode would change
	Shares []shareChange   `json:"shares,omitempty"`
	// MoreShares is set if Shares may lack some.
	MoreShares bool `json:"moreShares,omitempty"`
	// SeenBy names, in a cluster, the member whose addresses were examined.
	SeenBy        string    `json:"seenBy,omitempty"`
	Seen          int       `json:"seen"` // the recent addresses that were examined
	Rerouted      []reroute `json:"rerouted"`
	ReroutedTotal int       `json:"reroutedTotal"`
	MovingLinks   int       `json:"movingLinks,omitempty"` // the passed links that would move
}

// shareChange is the part of a weighted pattern's messages that a route gets, in percent.
type shareChange struct {
	Pattern string  `json:"pattern"`
	Address string  `json:"address"`
	Before  float64 `json:"before"`
	After   float64 `json:"after"`
}

// reroute is a recently seen address that would go elsewhere.
type reroute struct {
	Address  string   `json:"address"`
	LastSeen string   `json:"lastSeen"` // RFC 3339, UTC
	Before   []string `json:"before"`
	After    []string `json:"after"`
}

// draw prints the diff and the rerouted addresses. changed is the number of all routes that would change.
func (x *preview) draw(p *printer, changed int) {
	p.lines("", difference{Rows: x.Diff, Match: x.Match}.text())
	if more := changed - len(x.Diff); more > 0 {
		p.line(fmt.Sprintf("and %d more", more))
	}
	if len(x.Shares) > 0 {
		p.line("shares of the messages that would change:")
		p.columns("PATTERN", "ADDRESS", "NOW", "AFTERWARDS")
	}
	percent := func(n float64) string { return strconv.FormatFloat(n, 'f', -1, 64) + "%" }
	for _, s := range x.Shares {
		p.columns(patternCell(s.Pattern), s.Address, percent(s.Before), percent(s.After))
	}
	if x.MoreShares {
		p.line("these are only the first shares")
	}
	if x.MovingLinks > 0 && x.SeenBy != "" {
		p.line(plural(x.MovingLinks, "link") + " would move at the member " + cell(x.SeenBy))
	} else if x.MovingLinks > 0 {
		p.line(plural(x.MovingLinks, "link") + " would move")
	}
	if x.SeenBy != "" {
		p.line("recently seen addresses and moving links cover only the member " + cell(x.SeenBy) + ", and not the rest of the cluster")
	}
	switch {
	case x.Seen == 0:
		return
	case x.ReroutedTotal == 0:
		p.line("no recently seen address would go elsewhere")
		return
	}
	p.line(fmt.Sprintf("recently seen addresses that would go elsewhere: %d of %d", x.ReroutedTotal, x.Seen))
	p.columns("ADDRESS", "NOW", "AFTERWARDS")
	hops := func(list []string) string { return cmp.Or(strings.Join(list, ", "), "unrouted") }
	for _, r := range x.Rerouted {
		p.columns(patternCell(r.Address), hops(r.Before), hops(r.After))
	}
	if more := x.ReroutedTotal - len(x.Rerouted); more > 0 {
		p.line(fmt.Sprintf("and %d more", more))
	}
}
