package mesh

import (
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/base/dedup"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// A route such as topic:old --> topic:new translates a publish or a call. The result has an id of its
// own, on which all routers agree. It may return over the link that brought the original.

// translations remembers the publishes that this router was the first to translate.
type translations struct {
	mu        sync.Mutex                  // guards originals; only leaf locks are taken under it
	originals dedup.Map[wire.ID, wire.ID] // keyed by the id of the translation
}

// mixName derives a distinct id for each name. Mixing the same name in again restores the id.
func mixName(id wire.ID, name string) wire.ID {
	h := uint64(14695981039346656037) // FNV-1a, which all routers must agree on
	for i := range len(name) {
		h = (h ^ uint64(name[i])) * 1099511628211
	}
	b := id.Bytes()
	for i := range min(8, len(b)) {
		b[i] ^= byte(h >> (8 * i))
	}
	return id
}

// idUnder returns the id of a publish or a call under another name. The result does not depend on
// the names that the message has had in between.
func (e *envelope) idUnder(name string) wire.ID {
	id, _ := wire.MakeID(e.id)
	return mixName(mixName(id, string(e.name())), name)
}

// ClaimTopic reports whether a publish that a route leads to a topic is new to that topic.
func (src *source) ClaimTopic(message *dataplane.Message, address string) bool {
	var e envelope
	return e.open(message.Payload) != nil || src.mesh.claimTopic(&e, strings.TrimPrefix(address, "topic:"))
}

func (m *Mesh) claimTopic(e *envelope, topic string) bool {
	if !e.hasID || e.isFor(topic) {
		return true
	}
	original, _ := wire.MakeID(e.id)
	id := e.idUnder(topic)
	isRetained := e.flags&wire.FlagReplayed != 0 && m.retained != nil && m.retained.Contains(id)
	x := &m.translations
	x.mu.Lock()
	defer x.mu.Unlock()
	if first, ok := x.originals.Get(id); ok {
		return first == original
	}
	if isRetained || !m.markSeen(id) {
		return false
	}
	x.originals.Put(id, original)
	return true
}

// isReturn reports whether a message would go back to its sender. A router gets back what has been
// translated, since it has not seen that name.
func (sub *subscription) isReturn(from *session, e *envelope) bool {
	return from.isOrActsFor(sub.session) && (!from.isRouter.Load() || e.isFor(sub.name))
}

// translatorName returns the publisher under which the translations of a peer's publishes are
// retained. A router's are anonymous, so that a replay returns them too.
func (s *session) translatorName() string {
	if s.isRouter.Load() {
		return senderOfTenant(s.tenant)
	}
	return s.name
}
