package move

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// observation is a survey report, indexed by address name. It treats Artemis's ADDRESS::QUEUE as a
// part of ADDRESS, unless the qualified name has link routes of its own.
type observation struct {
	*survey.Report
	byName map[string]*survey.Address
	parts  map[string][]string // the names of an address's parts
	wholes map[string]string   // the address of each part
}

func observe(report *survey.Report, table *routetable.Snapshot) observation {
	o := observation{report, make(map[string]*survey.Address, len(report.Addresses)), map[string][]string{}, map[string]string{}}
	var parts []*survey.Address
	for _, a := range report.Addresses {
		if isPart(a, table) {
			parts = append(parts, a)
		} else {
			o.byName[a.Address] = a
		}
	}
	for _, part := range parts {
		o.addPart(part)
	}
	return o
}

// isPart reports whether an address has the form ADDRESS::QUEUE and has no link routes of its own.
func isPart(a *survey.Address, table *routetable.Snapshot) bool {
	parent, queue := survey.CutQueue(a.Address)
	if parent == "" || queue == "" || a.Kind == survey.Temporary {
		return false
	}
	pattern, _ := routetable.QuotePattern(a.Address)
	return len(linkRoutesOf(table, pattern)) == 0
}

// addPart merges a part into its address, without changing the report. Clients call every part a
// queue, so a part's kind says little about the kind of the address.
func (o observation) addPart(part *survey.Address) {
	name, queue := survey.CutQueue(part.Address)
	whole := *o.of(name)
	if whole.Kind == survey.Unknown && (part.Kind == survey.Topic || queue == name) {
		whole.Kind = part.Kind
	}
	whole.Uses |= part.Uses
	whole.HasHomeless = whole.HasHomeless || part.HasHomeless
	whole.Senders = slices.Concat(whole.Senders, part.Senders)
	whole.Receivers = slices.Concat(whole.Receivers, part.Receivers)
	whole.Subscriptions = slices.Concat(whole.Subscriptions, part.Subscriptions)
	whole.Transactions = slices.Concat(whole.Transactions, part.Transactions)
	o.byName[name] = &whole
	o.parts[name] = append(o.parts[name], part.Address)
	o.wholes[part.Address] = name
}

// of returns the survey's entry for an address, or an empty entry, as after a restart of the
// router.
func (o observation) of(name string) *survey.Address {
	if a := o.byName[name]; a != nil {
		return a
	}
	return &survey.Address{Address: name, Kind: survey.Unknown}
}

// transactionsOf returns the transactions that join an address to others.
func (o observation) transactionsOf(name string) (all []survey.Transaction) {
	wholesOf := func(names []string) []string {
		wholes := []string{}
		for _, name := range names {
			wholes = append(wholes, cmp.Or(o.wholes[name], name))
		}
		slices.Sort(wholes)
		return slices.Compact(wholes)
	}
	for _, x := range o.of(name).Transactions {
		x = survey.Transaction{Receives: wholesOf(x.Receives), Sends: wholesOf(x.Sends)}
		if len(x.Receives)+len(x.Sends) > 1 {
			all = append(all, x)
		}
	}
	return all
}

func (o observation) age() time.Duration { return o.At.Sub(o.Since) }

// receiversOf returns the receivers of an address at its old broker.
func (o observation) receiversOf(a *Address) survey.End {
	return survey.EndAt(o.of(a.Name).Receivers, a.From.Hop)
}

// hasReceivers reports whether the old broker has a receiver, or recently delivered to one. Some
// clients attach for each message.
func (o observation) hasReceivers(a *Address, lately time.Duration) bool {
	e := o.receiversOf(a)
	return e.Consumers() > 0 || (!a.hasReceiversAhead && o.isRecent(e, lately))
}

func (o observation) isRecent(e survey.End, lately time.Duration) bool {
	return e.LastMessage != nil && o.At.Sub(*e.LastMessage) < lately
}

// linksAt returns how many links an address has at a hop.
func (o observation) linksAt(name, hop string) int {
	seen := o.of(name)
	return survey.EndAt(seen.Senders, hop).Links + survey.EndAt(seen.Receivers, hop).Links
}

// countOf returns the backlog of an address at its old broker, or nil if it is unknown. A missing
// queue counts as empty, because a broker may delete an idle queue. That does not apply if links
// are attached to the queue: it then exists, but the router's own login cannot see it.
func (o observation) countOf(a *Address, backlog survey.HopBacklog) *uint64 {
	switch {
	case a.isInOtherVirtualHost:
		return nil
	case backlog.IsMissing && o.linksAt(a.Name, a.From.Hop) == 0:
		return new(uint64(0))
	}
	return backlog.Backlog
}

// absentSubscribers describes the durable subscriptions at the old broker that have no subscriber.
func (o observation) absentSubscribers(a *Address) (absent []string) {
	for _, x := range o.of(a.Name).Subscriptions {
		if x.Hop == a.From.Hop && !x.Attached {
			absent = append(absent, describeSubscription(x))
		}
	}
	return absent
}

func describeSubscription(x survey.Subscription) string {
	if x.Client == "" {
		return fmt.Sprintf("%q", x.Name)
	}
	return fmt.Sprintf("%q of the client %q", x.Name, x.Client)
}

// virtualHostsOf returns the virtual hosts in which an address is used at a hop. The hop's own
// virtual host is returned as "".
func (o observation) virtualHostsOf(name, hop string, f survey.Features) (hosts []string) {
	seen := o.of(name)
	for _, e := range slices.Concat(seen.Senders, seen.Receivers) {
		host := e.VirtualHost
		if f.IsOwnVirtualHost(host) {
			host = ""
		}
		if e.Hop == hop && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	return hosts
}
