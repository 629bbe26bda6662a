package nats

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// The reasons why a posted message may not have arrived.
var (
	ErrNobody  = errors.New("no responders for the subject")
	ErrRefused = errors.New("JetStream refused the message")
	ErrLost    = errors.New("the connection was lost: the message may have been delivered")
)

// posts tracks the messages that are not yet known to have a subscriber.
//
// The server reports a message without a subscriber on the connection that sent it, before it handles
// the next message from there. So when a message to ourselves returns, every earlier message that was
// not reported has a subscriber.
type posts struct {
	client *nats.Conn

	mu      sync.Mutex // guards the fields below
	inbox   string     // prefix of reply subjects, which end in the message's number
	sub     *nats.Subscription
	last    uint64        // number of the last message
	waiting []func(error) // callbacks of the unanswered messages up to last, in order
	// callbacks that wait for JetStream's ack; their slots in waiting are nil
	stored  map[uint64]func(error)
	watched bool
	timer   *time.Timer
}

// postLife is how long a message waits for an answer of the server before it counts as delivered.
const postLife = 5 * time.Second

// Post sends a message with the header ce_id, and with header unless that is empty. If Post returns
// nil, it calls taken once, soon after the next Ask, with nil, ErrNobody or ErrLost.
func (c *Conn) Post(subject, id string, header [2]string, data []byte, taken func(error)) error {
	m := message(subject, id, data)
	if header[0] != "" {
		m.Header.Set(header[0], header[1])
	}
	return c.post(m, false, taken)
}

// Store is Post for the subject of a stream, and needs no Ask. taken gets the answer of JetStream,
// which may also be an error that wraps ErrTooLarge or ErrRefused.
func (c *Conn) Store(subject, id string, data []byte, taken func(error)) error {
	return c.post(message(subject, id, data), true, taken)
}

func (c *Conn) post(m *nats.Msg, toStream bool, taken func(error)) error {
	p := &c.posts
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.begin(c.client); err != nil {
		return err
	}
	m.Reply = p.inbox + strconv.FormatUint(p.last+1, 10)
	if err := p.client.PublishMsg(m); err != nil {
		return err
	}
	p.last++
	if toStream {
		p.stored[p.last] = taken
		taken = nil
	}
	p.waiting = append(p.waiting, taken)
	if !p.watched {
		p.watch()
	}
	return nil
}

// Ask requests the results of all posted messages.
func (c *Conn) Ask() error {
	p := &c.posts
	p.mu.Lock()
	subject := p.inbox + strconv.FormatUint(p.last, 10)
	idle := len(p.waiting) == 0
	p.mu.Unlock()
	if idle {
		return nil
	}
	return c.client.Publish(subject, nil)
}

// begin subscribes to answers. The caller holds mu.
func (p *posts) begin(nc *nats.Conn) (err error) {
	if p.sub != nil {
		return nil
	}
	p.client = nc
	p.inbox = nats.NewInbox() + "."
	p.stored = map[uint64]func(error){}
	p.sub, err = nc.Subscribe(p.inbox+"*", p.answered)
	return err
}

// answered handles an answer of the server.
func (p *posts) answered(m *nats.Msg) {
	n, err := strconv.ParseUint(strings.TrimPrefix(m.Subject, p.inbox), 10, 64)
	if err != nil {
		return
	}
	switch {
	case m.Header.Get("Status") == "503":
		p.tell(n-1, nil)
		p.tell(n, ErrNobody)
		p.tellStored(n, ErrNobody)
	case len(m.Data) == 0: // the echo of Ask, which may overtake the answer of a stream
		p.tell(n, nil)
	default:
		p.tell(n, nil)
		p.tellStored(n, refusalIn(m.Data))
	}
}

// refusalIn returns the error in JetStream's answer to a message, or nil.
func refusalIn(pubAck []byte) error {
	var ack server.JSPubAckResponse
	if json.Unmarshal(pubAck, &ack) != nil || ack.Error == nil {
		return nil
	}
	kind := ErrRefused
	if server.IsNatsErr(ack.Error, server.JSStreamMessageExceedsMaximumErr, server.JSStreamHeaderExceedsMaximumErr) ||
		strings.HasSuffix(ack.Error.Description, " large") { // A store has one code for all its errors.
		kind = ErrTooLarge
	}
	return fmt.Errorf("%w: %s", kind, ack.Error.Description)
}

// tellStored reports the result of one message to a stream.
func (p *posts) tellStored(n uint64, what error) {
	p.mu.Lock()
	taken := p.stored[n]
	delete(p.stored, n)
	p.mu.Unlock()
	if taken != nil {
		taken(what)
	}
}

// giveUp reports a result for all messages up to a number, without waiting for the server.
func (p *posts) giveUp(upTo uint64, what error) {
	p.tell(upTo, what)
	p.mu.Lock()
	numbers := slices.Sorted(maps.Keys(p.stored))
	p.mu.Unlock()
	for _, n := range numbers {
		if n <= upTo {
			p.tellStored(n, what)
		}
	}
}

// tell reports the result of the messages up to a number.
func (p *posts) tell(upTo uint64, what error) {
	p.mu.Lock()
	first := p.last - uint64(len(p.waiting)) // the number before the first waiting message
	n := 0
	upTo = min(upTo, p.last)
	if upTo > first {
		n = int(upTo - first)
	}
	done := p.waiting[:n]
	p.waiting = p.waiting[n:]
	if len(p.waiting) == 0 {
		p.waiting = nil
	}
	p.mu.Unlock()
	for _, taken := range done {
		if taken != nil {
			taken(what)
		}
	}
}

// watch ensures that the messages that wait now get a result within postLife. The caller holds mu.
func (p *posts) watch() {
	upTo := p.last
	p.watched = true
	p.timer = time.AfterFunc(postLife, func() {
		p.giveUp(upTo, nil)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.watched = len(p.waiting)+len(p.stored) > 0
		if p.watched {
			p.watch()
		}
	})
}

// lost reports ErrLost for all messages that wait.
func (p *posts) lost() {
	p.mu.Lock()
	if p.watched && p.timer.Stop() {
		p.watched = false
	}
	last := p.last
	p.mu.Unlock()
	p.giveUp(last, ErrLost)
}
