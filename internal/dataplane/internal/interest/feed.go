package interest

import (
	"cmp"
	"encoding/json"
	"errors"
	"iter"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Announcement is the body of one message to a member, as JSON. Its numbers are the ids of groups.
type Announcement struct {
	Added   []Added  `json:"added,omitempty"`
	Removed []uint64 `json:"removed,omitempty"`
	// Credit lists the groups in which some competing consumer has credit.
	Credit []uint64 `json:"credit,omitempty"`
	// NoCredit lists the groups in which no competing consumer has credit.
	NoCredit []uint64 `json:"noCredit,omitempty"`
	More     bool     `json:"more,omitempty"` // further changes did not fit

	// NextID says that each group with a smaller id has now been announced, or has ended. It is 0 while
	// More is set.
	NextID uint64 `json:"nextId,omitempty"`

	// Sizes has the size of each group that is in Added, Credit or NoCredit, if its receivers compete.
	Sizes map[uint64]Size `json:"sizes,omitempty"`

	// Temporaries holds the changes made by Set.SetTemporaries. It maps each temporary address to
	// its hop, or to "" if the address was removed.
	Temporaries map[string]string `json:"temporaries,omitempty"`

	// Aliases holds the changes made by Set.SetAlias.
	Aliases map[string]string `json:"aliases,omitempty"`

	// Gaps has, as its keys, the patterns that were given to Set.AnnounceGaps.
	Gaps map[string]string `json:"gaps,omitempty"`

	// Sites maps the node id of each site that was given to Set.AnnounceSite to its login.
	Sites map[string]string `json:"sites,omitempty"`

	// Claims replaces the member's claims, unless it is nil. A feed's first announcement has them.
	Claims Claims `json:"claims,omitzero"`
}

// Added is a new group.
type Added struct {
	ID uint64 `json:"id"`
	Interest
}

const (
	announcementBytes = 256 << 10 // roughly the size at which an announcement is full
	entryBytes        = 80        // the size of a group's entry, besides its texts
)

// Encode returns the announcement as an AMQP message.
func (a *Announcement) Encode() []byte { return EncodeJSON(a) }

// Decode undoes Encode.
func Decode(payload []byte) (*Announcement, error) { return DecodeJSON[Announcement](payload) }

// EncodeJSON returns an AMQP message whose one data section holds a value as JSON.
func EncodeJSON(value any) []byte {
	data, _ := json.Marshal(value) // Marshal cannot fail for these types.
	payload, _ := wire.AppendValue(nil, wire.Described{Descriptor: uint64(wire.CodeData), Value: data})
	return payload
}

// DecodeJSON undoes EncodeJSON.
func DecodeJSON[T any](payload []byte) (*T, error) {
	data, ok := wire.OneData(payload)
	if !ok {
		return nil, errors.New("the body is not one data section")
	}
	value := new(T)
	return value, json.Unmarshal(data, value)
}

// Feed collects the changes of a set that have not yet been announced to one member.
type Feed[R any] struct {
	pending  map[*Group[R]]bool // the value is true if the member has never heard of the group
	upToDate bool               // the latest announcement had all changes
	changed  func()
	set      *Set[R]

	nextID    uint64 // the latest Announcement.NextID
	appliedID uint64 // the latest that the member has applied

	// isLate says that the member is not awaited until it applies another announcement. A new feed is late,
	// because the answer to its own attach may be among those that wait.
	isLate bool

	temporaries changes // the next Announcement.Temporaries
	aliases     changes // the next Announcement.Aliases
	sites       changes // the next Announcement.Sites
	claims      Claims  // the next Announcement.Claims

	aliasesSent, aliasesApplied uint64 // numbers of changes: see Set.SetAlias

	gaps *owedGaps
}

// owedGaps holds the gaps that one member has yet to apply. It outlasts that member's feeds.
type owedGaps struct {
	unsent, unapplied changes
}

func (s *Set[R]) gapsOf(member string) *owedGaps {
	if s.gaps[member] == nil {
		s.gaps[member] = &owedGaps{unsent: changes{}, unapplied: changes{}}
	}
	return s.gaps[member]
}

// Subscribe returns a member's feed, which begins with all groups. The set calls changed when it adds to it.
func (s *Set[R]) Subscribe(member string, changed func()) *Feed[R] {
	f := &Feed[R]{pending: map[*Group[R]]bool{}, changed: changed, set: s, claims: s.claims, isLate: true}
	s.feeds[f] = true
	earlier := s.gapsOf(member)
	delete(s.gaps, member) // An earlier feed may live on for a moment, and must not take the new gaps.
	f.gaps = s.gapsOf(member)
	maps.Copy(f.gaps.unsent, earlier.unsent)
	maps.Copy(f.gaps.unsent, earlier.unapplied)
	f.temporaries = maps.Clone(s.temporaries)
	f.aliases = maps.Clone(s.aliases)
	for _, g := range s.Groups {
		if !g.retracted {
			f.pending[g] = true
		}
	}
	return f
}

// Unsubscribe ends a feed.
func (s *Set[R]) Unsubscribe(f *Feed[R]) { delete(s.feeds, f) }

// IsKnown reports whether each member with a feed has applied the groups below nextID, or is late.
func (s *Set[R]) IsKnown(nextID uint64) bool {
	for f := range s.feeds {
		if f.appliedID < nextID && !f.isLate {
			return false
		}
	}
	return true
}

// GiveUpWaiting makes the members late that have not applied the groups below nextID.
func (s *Set[R]) GiveUpWaiting(nextID uint64) {
	for f := range s.feeds {
		f.isLate = f.isLate || f.appliedID < nextID
	}
}

// announce adds a change to every feed. A group that ends before it was announced to a member is
// dropped from that member's feed.
func (s *Set[R]) announce(g *Group[R], isNew bool) {
	for f := range s.feeds {
		if unheard := isNew || f.pending[g]; unheard && g.retracted {
			delete(f.pending, g)
		} else {
			f.pending[g] = unheard
		}
		f.changed()
	}
}

// AnnounceGaps tells some members that the subscribers of some patterns may have missed messages. A member
// that is away is told when it returns.
func (s *Set[R]) AnnounceGaps(members iter.Seq[string], patterns []string) {
	for member := range members {
		for _, pattern := range patterns {
			s.gapsOf(member).unsent.set(pattern, "")
		}
	}
	for f := range s.feeds {
		f.changed()
	}
}

// AnnounceSite tells the members that a site has joined this one, so that they stop waiting for it.
func (s *Set[R]) AnnounceSite(nodeID, login string) {
	for f := range s.feeds {
		f.sites.set(nodeID, login)
		f.changed()
	}
}

// HasChanges reports whether Next would return an announcement.
func (f *Feed[R]) HasChanges() bool {
	return !f.upToDate || len(f.pending)+len(f.temporaries)+len(f.aliases)+len(f.gaps.unsent)+len(f.sites) > 0 || f.claims != nil
}

// Next returns the pending changes, oldest groups first, until the announcement is full. It returns
// nil if the member is up to date. A member that waits for the end of the list gets an announcement
// even if it is empty.
func (f *Feed[R]) Next() *Announcement {
	if !f.HasChanges() {
		return nil
	}
	a := &Announcement{Claims: f.claims}
	f.claims = nil
	size := 0
	for _, g := range slices.SortedFunc(maps.Keys(f.pending), func(a, b *Group[R]) int { return cmp.Compare(a.ID, b.ID) }) {
		a.More = size >= announcementBytes
		if a.More {
			break
		}
		size += entryBytes
		if f.pending[g] {
			a.Added = append(a.Added, Added{g.ID, g.Interest})
			size += len(g.Pattern) + len(g.Selector)
		}
		switch {
		case g.retracted:
			a.Removed = append(a.Removed, g.ID)
		case g.hasCredit:
			a.Credit = append(a.Credit, g.ID)
		case !f.pending[g]:
			a.NoCredit = append(a.NoCredit, g.ID)
		}
		if g.windows != nil && !g.retracted {
			if a.Sizes == nil {
				a.Sizes = map[uint64]Size{}
			}
			a.Sizes[g.ID] = Size{len(g.windows), g.window}
		}
		delete(f.pending, g)
	}
	space := announcementBytes - size
	a.Temporaries = f.temporaries.take(&space)
	a.Aliases = f.aliases.take(&space)
	a.Gaps = f.gaps.unsent.take(&space)
	maps.Copy(f.gaps.unapplied, a.Gaps)
	a.Sites = f.sites.take(&space)
	a.More = a.More || len(f.temporaries)+len(f.aliases)+len(f.gaps.unsent)+len(f.sites) > 0
	if len(f.aliases) == 0 {
		f.aliasesSent = f.set.aliasChanges
	}
	f.upToDate = !a.More
	if f.upToDate && len(a.Added)+len(a.Removed) > 64 {
		f.pending = map[*Group[R]]bool{} // A map does not shrink, and each later call would walk all of it.
	}
	return a
}

// NextNumbered is Next, with Announcement.NextID. A member may wait for a group that has ended unannounced,
// so a new id is announced even if nothing else has changed.
func (f *Feed[R]) NextNumbered() *Announcement {
	a := f.Next()
	if a == nil && f.nextID != f.set.NextID() {
		a = &Announcement{}
	}
	if a != nil && !a.More {
		f.nextID = f.set.NextID()
		a.NextID = f.nextID
	}
	return a
}
