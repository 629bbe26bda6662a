package linkroute

import (
	"cmp"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/net/silence"
)

// If a replacement for a silent broker answers, the connections that can use it are closed. Their
// clients reconnect, as after any loss of a broker.

// searchEvery is the pause between two searches for a replacement, each of which visits the clients.
const searchEvery = time.Second

// replace closes those connections to a silent server for which a replacement answers.
func (r *Router) replace(s *server, v silence.Verdict, witness *amqp.Conn) {
	hops, usersOf := r.replacementsOf(s)
	var replaced []*broker
	answers := r.askAll(hops, witness)
	for key := range answers {
		replaced = append(replaced, usersOf[key]...)
	}
	if len(replaced) > 0 && witness.ConfirmSilence(r.stopped, v) {
		r.Addresses.Note(s.hop.name, s.address, amqp.SilenceError(v))
		for key, address := range answers {
			r.Addresses.Note(hops[key].Name, address, nil)
		}
		if r.Addresses.IsDown(s.hop.name) {
			r.noteDial(s.hop, amqp.SilenceError(v))
		}
		for _, b := range replaced {
			b.conn.AbortSilent(v)
		}
	}
	wake.After(r.stopped.Done(), searchEvery)
	r.mu.Lock()
	defer r.mu.Unlock()
	s.isReplacing = false
}

// replacementsOf returns the hops that could replace a server, and the connections for which each
// could do so. Both are keyed by Broker.Key.
func (r *Router) replacementsOf(s *server) (hops map[string]Broker, usersOf map[string][]*broker) {
	hops = map[string]Broker{}
	usersOf = map[string][]*broker{}
	r.eachClient(func(c *Client) {
		for _, b := range c.brokers {
			if b.server != s {
				continue
			}
			for key, hop := range b.replacements() {
				hops[key] = hop
				usersOf[key] = append(usersOf[key], b)
			}
		}
	})
	return hops, usersOf
}

// replacements returns the hops to which the table now leads the work of this connection, keyed by
// Broker.Key. The connection's own hop is among them, since it may have other addresses.
func (b *broker) replacements() map[string]Broker {
	c := b.client
	hops := map[string]Broker{b.Key: b.Broker}
	add := func(all []destination) {
		for _, d := range all {
			hops[d.key] = d.broker
		}
	}
	if b.isHome() || b.ends.Len() == 0 {
		add(c.home.order)
	}
	for far := range b.ends.All {
		if !far.isDisowned() {
			ch, _ := c.routedChoiceFor(c.view, &c.home, far.subject()) // A refusal leaves no choice.
			add(ch.all)
		}
	}
	return hops
}

// subject returns the subject of a lookup that has led to the far end's route.
func (far *farEnd) subject() *subject {
	l := far.link
	if !l.isAnonymous() || far.role() == currentEnd {
		return &l.subject
	}
	for _, t := range l.anonymous.targets {
		if end := cmp.Or(t.far, t.served); end != nil && end.route != nil && end.route.Pattern == far.route.Pattern {
			return new(l.subjectTo(t.address))
		}
	}
	return new(l.subjectTo(far.address))
}

// askAll returns an address of each hop that answers in place of the witness's peer.
func (r *Router) askAll(hops map[string]Broker, witness *amqp.Conn) map[string]string {
	type answer struct{ key, address string }
	answers := make(chan *answer)
	for key, hop := range hops {
		go func() {
			if key == "" { // The router's own message routes always answer.
				answers <- &answer{}
				return
			}
			addresses, _ := hop.Dial() // After an error there is none to try.
			if i := witness.FindReplacement(r.stopped, addresses); i >= 0 {
				answers <- &answer{key, addresses[i].Address}
			} else {
				answers <- nil
			}
		}()
	}
	found := map[string]string{}
	for range hops {
		if a := <-answers; a != nil {
			found[a.key] = a.address
		}
	}
	return found
}
