package survey

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/internal/pick"
)

// Clients choose addresses, names and ids, so everything that the survey keeps has a bound.
const (
	MaxAddresses = 100_000 // also bounds the subscriptions, the backlogs and the temporary names

	maxTallies      = 64  // per address, which has one for each hop, virtual host and direction
	maxClients      = 20  // per tally; the latest are kept
	maxTransactions = 16  // per address; further transactions are merged into the last
	maxJoined       = 100 // addresses that a transaction lists in each direction

	evictionSample = 32 // addresses among which the one to drop is chosen
)

// Survey is what one router has seen. Its methods are safe for concurrent use.
type Survey struct {
	since time.Time

	// forgetting is held by Forget, and shared by reports. It is taken before any connection's
	// lock.
	forgetting sync.RWMutex

	// mu guards the fields below, the records, and the tallies except for their atomics.
	mu            sync.Mutex
	records       map[string]*record
	dropped       uint64
	subscriptions map[SubscriptionID]subscription
	backlogs      map[location]KnownBacklog
	relayedAt     map[string]time.Time // when each hop last got a connection of another protocol
	steerings     []Steering           // the latest is last
	totals        totals

	// temporary and wasTemporary are two generations of the latest temporary names. They are needed
	// because a client that replies to such an address may not show that it is temporary.
	temporary, wasTemporary map[string]bool
}

// New returns an empty survey that begins at a time.
func New(since time.Time) *Survey {
	return &Survey{
		since: since, records: map[string]*record{}, subscriptions: map[SubscriptionID]subscription{},
		backlogs: map[location]KnownBacklog{}, relayedAt: map[string]time.Time{}, temporary: map[string]bool{},
		totals: newTotals(),
	}
}

// record is what is known of one address.
type record struct {
	Traits
	name         string
	isKeyless    bool
	needs        RouteNeeds
	tallies      []*Tally
	transactions []Transaction
	holders      int // the number of Join calls without a matching Leave
}

// Way holds the values with which a link is looked up in the table.
type Way struct {
	Home    string `json:"home,omitempty"` // the home of the client's listener, or empty
	Address string `json:"address"`        // spelled as the client wrote it
	Name    string `json:"name"`           // Address without a prefix that was announced to the client
}

// Link returns the table query for a link with these values.
func (w Way) Link(isSender bool) pick.Link {
	return pick.Link{Address: w.Address, Name: w.Name, Home: w.Home, IsSender: isSender}
}

// Link describes a link at a broker, or the messages of an anonymous sender to one address there.
// Its texts are bounded, valid UTF-8, and without passwords.
type Link struct {
	Way
	Traits
	IsSender    bool
	IsKindless  bool // any kind in Traits comes from the link's route
	Hop, Client string
	VirtualHost string // the virtual host of the connection to the hop, if it names one
	Node        string // the address at the broker, without a prefix that it announces
}

// Tally counts the messages of all links that have one address, hop, virtual host and direction.
type Tally struct {
	messages atomic.Uint64
	first    atomic.Int64 // the time of the first message, in nanoseconds since 1970
	last     atomic.Int64 // likewise, of the last message

	survey      *Survey
	record      *record
	hop         string
	virtualHost string
	isSender    bool
	way         Way    // how the latest link was routed; zero for temporary addresses
	node        string // the latest link's address at the broker; empty for temporary addresses
	joinedAt    time.Time
	clients     []string
	totalled    uint64 // how much of messages has been added to the survey's totals
}

// Add counts messages. Only the first call takes a lock, to register the address in the totals.
func (t *Tally) Add(messages uint64, at time.Time) {
	if t.messages.Add(messages) == messages {
		t.first.Store(at.UnixNano())
		t.survey.updateTotals(t)
	}
	t.last.Store(at.UnixNano())
}

// Address returns the survey's name of the address. It takes no lock.
func (t *Tally) Address() string { return t.record.name }

func (t *Tally) lastUse() int64 { return max(t.last.Load(), t.joinedAt.UnixNano()) }

// Join notes that a link uses an address, and returns where it counts its messages. The address is
// not dropped before the caller has called Leave.
func (s *Survey) Join(l Link, at time.Time) *Tally {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := l.Name
	kind := l.Kind.or(KindOfName(l.Name))
	switch {
	case kind == Temporary || s.temporary[name] || s.wasTemporary[name]:
		s.noteTemporary(name)
		name = temporaryAt(l.Hop)
		kind = Temporary
		l.Way = Way{}
		l.Node = ""
	case KindOfName(name) == Exchange:
		name = WithoutRoutingKey(name)
	}
	r := s.records[name]
	if r == nil {
		r = s.addRecord(name)
	}
	r.Kind = r.Kind.or(kind)
	r.Uses |= l.Uses
	r.isKeyless = r.isKeyless || (kind == Exchange && name == l.Name)
	r.needs = r.needs.or(RouteNeeds{HasHomeless: l.Home == "" && kind != Temporary, HasKindless: l.IsKindless})
	r.holders++
	t := s.ensureTally(r, l)
	t.way = l.Way
	t.node = l.Node
	t.joinedAt = at
	t.addClient(l.Client)
	return t
}

// temporaryAt returns the one name under which all temporary addresses of a hop are recorded.
func temporaryAt(hop string) string { return "(temporary at " + hop + ")" }

func (t *Tally) addClient(client string) {
	if !slices.Contains(t.clients, client) {
		t.clients = append(t.clients[max(0, len(t.clients)+1-maxClients):], client)
	}
}

// Leave notes that a link which has called Join no longer uses the tally.
func (s *Survey) Leave(t *Tally) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.record.holders--
}

// KindOf returns the kind of an address that links have used at any hop other than exceptHop. It
// returns "" if there were no such links, and for temporary addresses, which have no records of
// their own.
func (s *Survey) KindOf(name, exceptHop string) Kind {
	s.mu.Lock()
	defer s.mu.Unlock()
	if KindOfName(name) == Exchange {
		name = WithoutRoutingKey(name)
	}
	r := s.records[name]
	if r == nil || !slices.ContainsFunc(r.tallies, func(t *Tally) bool { return t.hop != exceptHop }) {
		return ""
	}
	return r.Kind
}

func (s *Survey) noteTemporary(name string) {
	if len(s.temporary) >= MaxAddresses/2 {
		s.temporary, s.wasTemporary = map[string]bool{}, s.temporary
	}
	s.temporary[name] = true
}

// addRecord returns the record of a new address. A full survey evicts an address that has long been
// unused. If it finds none, the new record is not stored.
func (s *Survey) addRecord(name string) *record {
	r := &record{name: name}
	if len(s.records) >= MaxAddresses {
		s.dropped++
		unused := s.findUnused()
		if unused == nil {
			return r
		}
		s.totals.update(unused.tallies...)
		delete(s.records, unused.name)
	}
	s.records[name] = r
	return r
}

// findUnused samples the records, and returns the least recently used one that no link holds, or
// nil.
func (s *Survey) findUnused() (oldest *record) {
	left := evictionSample
	for _, r := range s.records {
		if r.holders == 0 && (oldest == nil || r.lastUse() < oldest.lastUse()) {
			oldest = r
		}
		left--
		if left == 0 {
			break
		}
	}
	return oldest
}

func (r *record) lastUse() int64 { return slices.MaxFunc(r.tallies, byLastUse).lastUse() }

func byLastUse(a, b *Tally) int { return cmp.Compare(a.lastUse(), b.lastUse()) }

func (s *Survey) ensureTally(r *record, l Link) *Tally {
	for _, t := range r.tallies {
		if t.hop == l.Hop && t.virtualHost == l.VirtualHost && t.isSender == l.IsSender {
			return t
		}
	}
	if len(r.tallies) == maxTallies {
		i := slices.Index(r.tallies, slices.MinFunc(r.tallies, byLastUse))
		s.totals.update(r.tallies[i])
		r.tallies = slices.Delete(r.tallies, i, i+1)
	}
	t := &Tally{survey: s, record: r, hop: l.Hop, virtualHost: l.VirtualHost, isSender: l.IsSender}
	r.tallies = append(r.tallies, t)
	return t
}

// NoteMessage adds the traits of a sampled message. It ignores the kind Temporary, because the
// address already has its own record.
func (s *Survey) NoteMessage(t *Tally, shown Traits) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := t.record
	r.Uses |= shown.Uses
	if shown.Kind == Stream || (r.Kind == Unknown && shown.Kind != Temporary) {
		r.Kind = r.Kind.or(shown.Kind)
	}
}

// NoteTransaction notes what a transaction has touched.
func (s *Survey) NoteTransaction(touched []*Tally) {
	x := transactionOf(touched)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range touched {
		t.record.Uses |= Transactions
		t.record.transactions = withTransaction(t.record.transactions, x)
	}
}

func transactionOf(touched []*Tally) Transaction {
	var receives, sends []string
	for _, t := range touched {
		if t.isSender {
			sends = append(sends, t.record.name)
		} else {
			receives = append(receives, t.record.name)
		}
	}
	return Transaction{Receives: union(maxJoined, receives), Sends: union(maxJoined, sends)}
}

// withTransaction returns a list that has x. It does not change the given one, which reports share.
func withTransaction(list []Transaction, x Transaction) []Transaction {
	if slices.ContainsFunc(list, func(known Transaction) bool { return known.compare(x) == 0 }) {
		return list
	}
	if len(list) == maxTransactions {
		last := list[maxTransactions-1]
		list = list[:maxTransactions-1]
		x = Transaction{union(maxJoined, last.Receives, x.Receives), union(maxJoined, last.Sends, x.Sends)}
	}
	return append(slices.Clip(list), x)
}

// union returns the distinct strings of the lists, sorted and cut to at most most. The result is
// not nil.
func union(most int, lists ...[]string) []string {
	all := []string{}
	for _, list := range lists {
		all = append(all, list...)
	}
	slices.Sort(all)
	all = slices.Compact(all)
	if len(all) > most {
		return slices.Clone(all[:most])
	}
	return all
}

// subscription is the last observed state of a durable subscription. A subscription that has ended
// is kept, because another member may have seen only its beginning.
type subscription struct {
	address  string
	hasEnded bool
	at       time.Time
}

// NoteSubscription notes that a durable subscription to a tally's address exists.
func (s *Survey) NoteSubscription(t *Tally, id SubscriptionID, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	setBounded(s.subscriptions, id, subscription{address: t.record.name, at: at})
}

// NoteUnsubscribe notes that a durable subscription has ended.
func (s *Survey) NoteUnsubscribe(id SubscriptionID, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	setBounded(s.subscriptions, id, subscription{s.subscriptions[id].address, true, at})
}

// NoteOtherProtocol notes that a connection of another protocol is relayed to a hop.
func (s *Survey) NoteOtherProtocol(hop string, at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	setBounded(s.relayedAt, hop, at)
}

// setBounded sets an entry. If the map is full, it first evicts an arbitrary entry.
func setBounded[K comparable, V any](m map[K]V, key K, value V) {
	delete(m, key)
	for other := range m {
		if len(m) < MaxAddresses {
			break
		}
		delete(m, other)
	}
	m[key] = value
}
