package survey

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// Merge joins the partial reports of one or more routers, and takes ownership of them. In the
// result every list is sorted, and none is nil.
func Merge(parts ...*Report) *Report {
	all := &Report{Members: []Member{}, Addresses: []*Address{}, OtherProtocols: map[string]Relayed{}}
	byName := map[string]*Address{}
	endedAt := map[SubscriptionID]time.Time{}
	for _, part := range parts {
		for hop, x := range part.OtherProtocols {
			all.OtherProtocols[hop] = x.plus(all.OtherProtocols[hop])
		}
		for _, x := range part.Unsubscribed {
			if x.SeenAt.After(endedAt[x.SubscriptionID]) {
				endedAt[x.SubscriptionID] = x.SeenAt
			}
		}
		if part.Since.After(all.Since) {
			all.Since = part.Since.UTC().Truncate(time.Millisecond)
		}
		all.Dropped += part.Dropped
		all.Members = append(all.Members, part.Members...)
		all.Backlogs = append(all.Backlogs, part.Backlogs...)
		all.Steerings = append(all.Steerings, part.Steerings...)
		all.Forgotten = union(math.MaxInt, all.Forgotten, part.Forgotten)
		all.Homes = union(MaxAddresses, all.Homes, part.Homes)
		all.OtherProtocolHomes = union(MaxAddresses, all.OtherProtocolHomes, part.OtherProtocolHomes)
		all.DeadLetter = cmp.Or(all.DeadLetter, part.DeadLetter)
		for _, a := range part.Addresses {
			if known := byName[a.Address]; known != nil {
				known.add(a)
			} else {
				byName[a.Address] = a
				all.Addresses = append(all.Addresses, a)
			}
		}
	}
	slices.SortStableFunc(all.Steerings, byAge)
	slices.SortFunc(all.Members, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(all.Addresses, func(a, b *Address) int { return cmp.Compare(a.Address, b.Address) })
	for _, a := range all.Addresses {
		a.Senders = mergeEnds(a.Senders)
		a.Receivers = mergeEnds(a.Receivers)
		a.Subscriptions = mergeSubscriptions(a.Subscriptions, endedAt)
		a.Transactions = sortTransactions(a.Transactions)
	}
	return all
}

func (x Relayed) plus(other Relayed) Relayed {
	x.Connections += other.Connections
	if other.Last.After(x.Last) {
		x.Last = other.Last
	}
	return x
}

func (a *Address) add(other *Address) {
	a.Kind = a.Kind.or(other.Kind)
	a.Keyless = a.Keyless || other.Keyless
	a.Uses |= other.Uses
	a.RouteNeeds = a.or(other.RouteNeeds)
	a.Senders = append(a.Senders, other.Senders...)
	a.Receivers = append(a.Receivers, other.Receivers...)
	a.Subscriptions = append(a.Subscriptions, other.Subscriptions...)
	for _, x := range other.Transactions {
		a.Transactions = withTransaction(a.Transactions, x)
	}
}

// mergeEnds returns one end for each hop and virtual host.
func mergeEnds(ends []End) []End {
	bySite := func(a, b End) int {
		return cmp.Or(cmp.Compare(a.Hop, b.Hop), cmp.Compare(a.VirtualHost, b.VirtualHost))
	}
	slices.SortFunc(ends, func(a, b End) int { return cmp.Or(bySite(a, b), b.UsedAt.Compare(a.UsedAt)) })
	merged := []End{}
	for _, e := range ends {
		if len(merged) == 0 || bySite(merged[len(merged)-1], e) != 0 {
			merged = append(merged, End{Hop: e.Hop, VirtualHost: e.VirtualHost, Way: e.Way, Node: e.Node, UsedAt: e.UsedAt})
		}
		merged[len(merged)-1].add(e)
	}
	return merged
}

func (e *End) add(other End) {
	e.Links += other.Links
	e.Messages += other.Messages
	e.Unsettled += other.Unsettled
	e.OpenTransactions += other.OpenTransactions
	e.Holdup = e.Plus(other.Holdup)
	e.Demand = e.With(other.Demand)
	e.Clients = union(maxClients, e.Clients, other.Clients)
	if other.FirstMessage != nil && (e.FirstMessage == nil || other.FirstMessage.Before(*e.FirstMessage)) {
		e.FirstMessage = other.FirstMessage
	}
	if other.LastMessage != nil && (e.LastMessage == nil || other.LastMessage.After(*e.LastMessage)) {
		e.LastMessage = other.LastMessage
	}
}

// mergeSubscriptions returns the subscriptions that are attached, or that were seen after they last
// ended.
func mergeSubscriptions(seen []Subscription, endedAt map[SubscriptionID]time.Time) []Subscription {
	isAttached := map[SubscriptionID]bool{}
	for _, x := range seen {
		if x.Attached || !x.SeenAt.Before(endedAt[x.SubscriptionID]) {
			isAttached[x.SubscriptionID] = isAttached[x.SubscriptionID] || x.Attached
		}
	}
	merged := []Subscription{}
	for id, attached := range isAttached {
		merged = append(merged, Subscription{SubscriptionID: id, Attached: attached})
	}
	slices.SortFunc(merged, func(a, b Subscription) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Client, b.Client), cmp.Compare(a.Hop, b.Hop))
	})
	return merged
}

// sortTransactions returns a sorted copy. Lists that were empty arrive from other members as nil.
func sortTransactions(list []Transaction) []Transaction {
	sorted := []Transaction{}
	for _, x := range list {
		sorted = append(sorted, Transaction{union(maxJoined, x.Receives), union(maxJoined, x.Sends)})
	}
	slices.SortFunc(sorted, Transaction.compare)
	return sorted
}
