//go:build heavy

package interop

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

// copyTraffic has a sender and a receiver of copies on each of copyAddresses at every site. It records
// enough to check the promise: a receiver of copies gets every accepted message, or is told of the gap.
type copyTraffic struct {
	t       *testing.T
	sites   []*site
	stop    context.CancelFunc
	running sync.WaitGroup

	mu          sync.Mutex     // guards what follows, and all that it points to
	messages    []*copyMessage // by their number
	attachments []*attachment  // those that have not ended, or whose end is not yet judged
}

// The receiver on selectedAddress at each site selects the messages that are for that site. A message
// that no selector wants is accepted, and so is one for a topic without a receiver.
const selectedAddress = "alerts"

var copyAddresses = []string{"news", "topic:news", selectedAddress}

const copyEvery = 100 * time.Millisecond

type copyMessage struct {
	number        int
	from, meant   *site // meant is the site whose selector wants it
	address       string
	sent, settled time.Time // settled is zero until it has an outcome, or its connection has ended
	accepted      bool
	received      bool // by anybody
}

func (m *copyMessage) String() string {
	return fmt.Sprintf("%d, sent at %s %s and settled %s", m.number, m.from.name, clockTime(m.sent), clockTime(m.settled))
}

func clockTime(t time.Time) string { return t.Format("15:04:05.000") }

// attachment is a receiver from its attach until its link or its connection ends.
type attachment struct {
	site    *site
	address string
	got     map[int]bool

	// known holds when each site's first message arrived. That site knew the receiver by then, so the
	// promise covers what is sent there afterwards.
	known map[*site]time.Time

	ended time.Time
	err   error
}

func (a *attachment) String() string { return "the receiver on " + a.address + " at " + a.site.name }

func (a *attachment) wants(m *copyMessage) bool {
	return m.address == a.address && (a.address != selectedAddress || m.meant == a.site)
}

// isOwed reports whether the promise covers a message.
func (a *attachment) isOwed(m *copyMessage) bool {
	known, ok := a.known[m.from]
	return m.accepted && a.wants(m) && ok && m.sent.After(known) && (a.ended.IsZero() || m.sent.Before(a.ended))
}

func (a *attachment) missed(all []*copyMessage) []*copyMessage {
	return slices.DeleteFunc(slices.Clone(all), func(m *copyMessage) bool { return a.got[m.number] || !a.isOwed(m) })
}

// isGap reports whether a connection was closed to tell of a gap.
func isGap(err error) bool {
	closed, ok := errors.AsType[*amqp.ConnError](err)
	return ok && closed.RemoteErr != nil && closed.RemoteErr.Condition == amqp.ErrCondConnectionForced &&
		strings.HasPrefix(closed.RemoteErr.Description, "fingerpost:gap")
}

func startCopyTraffic(t *testing.T, sites []*site) *copyTraffic {
	x := &copyTraffic{t: t, sites: sites}
	var ctx context.Context
	ctx, x.stop = context.WithCancel(context.Background())
	t.Cleanup(x.finish)
	for _, s := range sites {
		for _, address := range copyAddresses {
			x.running.Go(func() {
				keepConnected(ctx, s.url(), func(session *amqp.Session) { x.receive(ctx, session, s, address) })
			})
			x.running.Go(func() {
				keepConnected(ctx, s.url(), func(session *amqp.Session) { x.send(ctx, session, s, address) })
			})
		}
	}
	return x
}

func (x *copyTraffic) finish() {
	x.stop()
	x.running.Wait()
}

func (x *copyTraffic) record(change func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	change()
}

// send sends until the link fails. It does not wait for outcomes, so a fault finds messages on their way.
func (x *copyTraffic) send(ctx context.Context, session *amqp.Session, from *site, address string) {
	sender, err := session.NewSender(ctx, address, nil)
	if err != nil {
		return
	}
	var outcomes sync.WaitGroup
	defer outcomes.Wait()
	turn := 0
	every(ctx, copyEvery, func() error {
		turn++
		m := &copyMessage{from: from, meant: x.sites[turn%len(x.sites)], address: address, sent: time.Now()}
		x.record(func() { m.number, x.messages = len(x.messages), append(x.messages, m) })
		settle := func(outcome amqp.DeliveryState) {
			_, accepted := outcome.(*amqp.StateAccepted)
			x.record(func() { m.settled, m.accepted = time.Now(), accepted })
		}
		message := amqp.NewMessage([]byte(strconv.Itoa(m.number)))
		message.ApplicationProperties = map[string]any{"site": m.meant.name}
		receipt, err := sender.SendWithReceipt(ctx, message, nil)
		if err != nil {
			settle(nil)
			return err
		}
		outcomes.Go(func() {
			outcome, _ := receipt.Wait(ctx)
			settle(outcome)
		})
		return nil
	})
}

// receive notes each message before it accepts it, so a sender's outcome never overtakes the note.
func (x *copyTraffic) receive(ctx context.Context, session *amqp.Session, at *site, address string) {
	options := &amqp.ReceiverOptions{Credit: 100}
	if address == selectedAddress {
		options.Filters = []amqp.LinkFilter{amqp.NewSelectorFilter("site = '" + at.name + "'")}
	}
	receiver, err := session.NewReceiver(ctx, address, options)
	if err != nil {
		return
	}
	a := &attachment{site: at, address: address, got: map[int]bool{}, known: map[*site]time.Time{}}
	x.record(func() { x.attachments = append(x.attachments, a) })
	for {
		message, err := receiver.Receive(ctx, nil)
		if err != nil {
			x.record(func() { a.ended, a.err = time.Now(), err })
			return
		}
		x.record(func() { x.noteArrival(a, string(message.GetData())) })
		receiver.AcceptMessage(ctx, message) // If this fails, Receive has the reason.
	}
}

func (x *copyTraffic) noteArrival(a *attachment, body string) {
	number, err := strconv.Atoi(body)
	if err != nil || number >= len(x.messages) || !a.wants(x.messages[number]) {
		x.t.Errorf("%v gets the message %q, which is not for it", a, body)
		return
	}
	m := x.messages[number]
	if a.got[number] {
		x.t.Errorf("%v gets a second copy of message %v", a, m)
	}
	if a.got[number], m.received = true, true; a.known[m.from].IsZero() {
		a.known[m.from] = time.Now()
	}
}

// lacks returns the paths among the sites on which no message has been sent since a time, accepted, and
// received under the promise by a receiver that is still attached.
func (x *copyTraffic) lacks(since time.Time, sites []*site) (missing []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, to := range sites {
		for _, address := range copyAddresses {
			i := slices.IndexFunc(x.attachments, func(a *attachment) bool { return a.site == to && a.address == address && a.ended.IsZero() })
			for _, from := range sites {
				if i < 0 || !slices.ContainsFunc(x.messages, func(m *copyMessage) bool {
					return m.from == from && m.sent.After(since) && x.attachments[i].isOwed(m) && x.attachments[i].got[m.number]
				}) {
					missing = append(missing, fmt.Sprintf("%s from %s to %s", address, from.name, to.name))
				}
			}
		}
	}
	return missing
}

// count returns the number of messages of which a condition holds.
func (x *copyTraffic) count(holds func(*copyMessage) bool) int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(x.messages), func(m *copyMessage) bool { return !holds(m) }))
}

// attached returns the number of receivers at a site that have not ended.
func (x *copyTraffic) attached(at *site) int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(x.attachments), func(a *attachment) bool { return a.site != at || !a.ended.IsZero() }))
}

// untold describes the receivers that have missed an accepted message, and are still attached.
func (x *copyTraffic) untold() (broken []string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, a := range x.attachments {
		if missed := a.missed(x.messages); a.ended.IsZero() && len(missed) > 0 {
			broken = append(broken, fmt.Sprintf("\n%v has missed %d accepted messages, from %v to %v", a, len(missed), missed[0], missed[len(missed)-1]))
		}
	}
	return broken
}

// allowance is what a fault may do to receivers. Any other end of one is an error.
type allowance struct {
	ended *site   // its process has ended with its receivers; the next one may tell its own of a gap
	gaps  []*site // their receivers may be told of a gap
}

// judgeEnds checks why receivers have ended, and forgets them. It returns how many were told of a gap,
// and how many accepted messages those had missed.
func (x *copyTraffic) judgeEnds(allowed allowance) (gaps, missed int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.attachments = slices.DeleteFunc(x.attachments, func(a *attachment) bool {
		switch {
		case a.ended.IsZero():
			return false
		case isGap(a.err) && slices.Contains(allowed.gaps, a.site):
			gaps, missed = gaps+1, missed+len(a.missed(x.messages))
		case a.site != allowed.ended:
			x.t.Errorf("%v has ended for no cause at %s, after missing %d messages: %v", a, clockTime(a.ended), len(a.missed(x.messages)), a.err)
		}
		return true
	})
	return gaps, missed
}

func TestWhichMessagesAReceiverIsOwed(t *testing.T) {
	t.Parallel()
	here, there, unknown := &site{}, &site{}, &site{}
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	a := &attachment{site: here, address: selectedAddress, known: map[*site]time.Time{there: at(10)}, ended: at(20)}
	for name, c := range map[string]struct {
		change func(*copyMessage)
		owed   bool
	}{
		"an accepted message is owed":                 {func(*copyMessage) {}, true},
		"one with another outcome is not":             {func(m *copyMessage) { m.accepted = false }, false},
		"nor one that the selector does not want":     {func(m *copyMessage) { m.meant = there }, false},
		"nor one from before the receiver was known":  {func(m *copyMessage) { m.sent = at(9) }, false},
		"nor one from a site that has never known it": {func(m *copyMessage) { m.from = unknown }, false},
		"nor one from after its end":                  {func(m *copyMessage) { m.sent = at(21) }, false},
	} {
		m := &copyMessage{from: there, meant: here, address: selectedAddress, sent: at(15), accepted: true}
		if c.change(m); (len(a.missed([]*copyMessage{m})) == 1) != c.owed {
			t.Errorf("not true: %s", name)
		}
	}
}
