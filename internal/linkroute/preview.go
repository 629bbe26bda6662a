package linkroute

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/routetable"
)

// Preview says what a change of the table would do to the links that are attached.
type Preview struct {
	Links    int      // how many would move
	Warnings []string // what the moves cannot carry
}

// Preview compares the passed links with where another table would lead them. The caller holds no lock.
func (r *Router) Preview(after *routetable.Snapshot) Preview {
	v, p := r.viewOf(after), preview{warnings: map[string]bool{}}
	r.eachClient(func(c *Client) {
		if c.phase == open {
			p.addClient(c, v)
		}
	})
	return Preview{Links: p.links, Warnings: slices.Sorted(maps.Keys(p.warnings))}
}

// ClaimsOf returns a function that is Claims for another table.
func (r *Router) ClaimsOf(table *routetable.Snapshot) func(Naming, *wire.Attach) bool {
	return r.viewOf(table).claims
}

type preview struct {
	links    int
	warnings map[string]bool
}

func (p *preview) warn(format string, a ...any) { p.warnings[fmt.Sprintf(format, a...)] = true }

func (p *preview) addClient(c *Client, v *view) {
	home := c.homeIn(v, func(ch choice) []destination { return ch.all })
	hasToken := map[string]bool{} // by Broker.Key
	for l := range c.allLinks() {
		if l.far != nil {
			hasToken[l.far.key] = hasToken[l.far.key] || l.address == cbsAddress
		}
	}
	for _, s := range c.sessions {
		transacted, isMoving := map[string]string{}, false // the names of brokers by their keys
		for l := range s.links {
			if l.far == nil || l.isClosing() {
				continue
			}
			from, planned := &l.far.destination, l.destinationIn(c.view, &c.home)
			to := l.destinationIn(v, &home)
			if to.problem != nil && planned.problem == nil {
				p.warn("%s would stay at %s: %s", l.describeKind(), from.broker.Name, to.problem.Description)
			}
			if l.isDurable() && l.isLeftBehind(v, &home) && !l.isLeftBehind(c.view, &c.home) {
				p.warn("durable subscriptions to %q would stay at %s, and get nothing from publishers that move: close their connections once they are empty", clip(l.address), from.broker.Name)
			}
			if l.needsTransactions() && (l.isTransacted || !l.isDynamic && !l.isManagement()) {
				transacted[to.key] = to.broker.Name
			}
			if from.place == to.place || planned.place == to.place {
				if l.isAnonymous() && l.isDivertedBy(v) {
					p.links++
				}
				continue
			}
			isMoving = true
			p.links++
			if !l.isSender && !from.isSelf() {
				p.warn("receivers of %q would leave %s: a backlog there stays there. Move the senders first (mode link-senders), and wait until it is empty", clip(l.address), from.broker.Name)
			}
			if from.key != to.key {
				p.warnOfBroker(l, to.destination, hasToken[from.key] && !hasToken[to.key])
			}
		}
		if isMoving && len(transacted) > 1 {
			p.warn("transactions would span two brokers and be rolled back: a transacted session would have links at %s", strings.Join(slices.Sorted(maps.Values(transacted)), " and "))
		}
	}
}

// prospect is where a table would have a link, and why that is not where it leads.
type prospect struct {
	*destination
	problem *wire.Error
}

func (l *link) destinationIn(v *view, h *home) prospect {
	if l.belongsToBroker() {
		return prospect{destination: &l.far.destination}
	}
	ch, err := l.c.choiceFor(v, h, &l.subject)
	if _, stays := l.far.within(ch.all); stays || err != nil {
		return prospect{&l.far.destination, err}
	}
	return prospect{destination: &ch.all[0]}
}

// isLeftBehind reports whether the link belongs to its broker, although a table leads its address elsewhere.
func (l *link) isLeftBehind(v *view, h *home) bool {
	if !l.belongsToBroker() {
		return false
	}
	ch, err := l.c.choiceFor(v, h, &l.subject)
	_, stays := l.far.within(ch.all)
	return err == nil && !stays
}

func (l *link) describeKind() string {
	if l.isAnonymous() {
		return "anonymous senders"
	}
	return fmt.Sprintf("links of %q", clip(l.address))
}

// isDivertedBy reports whether a table would send some of an anonymous sender's recent addresses elsewhere.
func (l *link) isDivertedBy(v *view) bool {
	c := l.c
	for address := range l.anonymous.targets {
		s := c.Naming().subjectFor(address, true)
		before, _ := c.choiceFor(c.view, &c.home, &s)
		after, _ := c.choiceFor(v, &c.home, &s)
		if !slices.EqualFunc(before.all, after.all, func(a, b destination) bool { return a.place == b.place }) {
			return true
		}
	}
	return false
}

// warnOfBroker adds the warnings for a link that would come to another broker.
func (p *preview) warnOfBroker(l *link, to *destination, needsToken bool) {
	from := l.far.destination.broker.Name
	if warning := to.broker.VirtualHostWarning(); warning != "" && l.c.namesVirtualHost() {
		p.warn("%s", warning)
	}
	if needsToken {
		p.warn("$cbs tokens do not move: clients have put theirs at %s, so %s may refuse their links", from, to.broker.Name)
	}
	switch {
	case !l.needsTransactions():
	case to.isSelf():
		p.warn("transactions on %s would be rolled back: a message route has none", l.describeKind())
	case !l.c.r.hasTransactions(to.broker.Name):
		p.warn("transactions would reach %s, which is not known to have any: if it has none, transacted sessions stay at %s", to.broker.Name, from)
	}
}

func (r *Router) hasTransactions(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hops[name] != nil && r.hops[name].hasTransactions.Load()
}
