package join

import (
	"fmt"

	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
)

// Update is the body of one message from the hub to a site, as JSON. Its texts are receivers' patterns.
type Update struct {
	Answers map[string]Answer `json:"answers,omitempty"`
	// Gaps lists the patterns whose subscribers at the site may have missed an accepted message.
	Gaps []string `json:"gaps,omitempty"`
}

// MaxUpdate is the size in bytes of the largest update that a site reads.
const MaxUpdate = 1 << 20

const (
	fullUpdate = 64 << 10 // JSON needs at most six bytes for one, so an update stays far below MaxUpdate
	entryBytes = 80       // the size of an answer, without its pattern
)

// Pending collects what the hub has yet to tell one site. The zero value is empty.
type Pending struct {
	answers map[string]Answer
	gaps    map[string]bool
}

// AddAnswer adds an answer, which replaces an earlier one for the same pattern.
func (p *Pending) AddAnswer(pattern string, a Answer) {
	if p.answers == nil {
		p.answers = map[string]Answer{}
	}
	p.answers[pattern] = a
}

// Has reports whether an answer or a gap is pending for a pattern.
func (p *Pending) Has(pattern string) bool {
	_, hasAnswer := p.answers[pattern]
	return hasAnswer || p.gaps[pattern]
}

// Drop removes what is pending for a pattern.
func (p *Pending) Drop(pattern string) {
	delete(p.answers, pattern)
	delete(p.gaps, pattern)
}

// AddGap adds a pattern whose subscribers are to be closed.
func (p *Pending) AddGap(pattern string) {
	if p.gaps == nil {
		p.gaps = map[string]bool{}
	}
	p.gaps[pattern] = true
}

// IsEmpty reports whether nothing is left to tell.
func (p *Pending) IsEmpty() bool { return len(p.answers)+len(p.gaps) == 0 }

// Take removes and returns as much as one update holds.
func (p *Pending) Take() *Update {
	u := &Update{Answers: map[string]Answer{}}
	size := 0
	for pattern := range p.gaps {
		if size >= fullUpdate {
			return u
		}
		u.Gaps = append(u.Gaps, pattern)
		size += entryBytes + len(pattern)
		delete(p.gaps, pattern)
	}
	for pattern, a := range p.answers {
		if size >= fullUpdate {
			return u
		}
		u.Answers[pattern] = a
		size += entryBytes + len(pattern)
		delete(p.answers, pattern)
	}
	*p = Pending{} // A map does not shrink.
	return u
}

// Encode returns the update as an AMQP message.
func (u *Update) Encode() []byte { return interest.EncodeJSON(u) }

// DecodeUpdate undoes Encode. A way that only a later release knows becomes ThroughHub, which is always safe.
func DecodeUpdate(payload []byte) (*Update, error) {
	u, err := interest.DecodeJSON[Update](payload)
	if err != nil {
		return nil, fmt.Errorf("read the hub's answer: %w", err)
	}
	for pattern, a := range u.Answers {
		if a.Way != AtSite && a.Way != Competing {
			a.Way = ThroughHub
			u.Answers[pattern] = a
		}
	}
	return u, nil
}
