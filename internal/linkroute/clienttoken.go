package linkroute

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/jwks"
)

// RabbitMQ's clients log in with a token as their password, and send the next token on their
// management link, which stays at the home. Once the home has accepted a token, it becomes the
// client's password. The router dials with it, and sends it on the client's other connections.

// tokenOffer is a client's request that its home take a new token.
type tokenOffer struct {
	home      *broker
	messageID any
	token     string
	serial    uint64 // orders the tokens of a client; that of its login is 0
}

// brokerLogin is what a connection with login: client knows of the client's tokens.
type brokerLogin struct {
	accepted  uint64 // the serial of the token that is in force
	sent      uint64 // the serial of the latest token that the router has tried
	latest    string // the latest token that the broker has been sent, by the router or the client
	isSending bool
}

// readRequest takes a frame that the client sends to RabbitMQ's management node, and notes a token.
func (l *link) readRequest(t *wire.Transfer, payload []byte) {
	c := l.client
	if len(l.request) <= maxHead {
		l.request = append(l.request, payload...)
	}
	if t.More && !t.Aborted {
		return
	}
	request := l.request
	l.request = nil
	if t.Aborted || c.login.credentials.Password() == "" || l.far == nil || l.far.broker == nil {
		return
	}
	var m wire.Message
	if m.Parse(request) != nil || m.Properties == nil || m.Properties.To != amqp.RabbitTokens || m.Properties.Subject != "PUT" {
		return
	}
	if token, _ := m.Value.([]byte); len(token) > 0 && bytes.IndexByte(token, 0) < 0 { // PLAIN has no NUL.
		c.login.offer = &tokenOffer{home: l.far.broker, messageID: m.Properties.MessageID, token: string(token), serial: c.nextSerial()}
		l.far.broker.login.latest = string(token)
	}
}

// readResponse takes a frame from RabbitMQ's management node. If it grants the client's offer, the
// token is adopted after the time in which the home would close the connection for it.
func (b *broker) readResponse(payload []byte) {
	c := b.client
	offer := c.login.offer
	var m wire.Message
	if offer == nil || offer.home != b || m.Parse(payload) != nil || m.Properties == nil {
		return
	}
	if !reflect.DeepEqual(m.Properties.CorrelationID, offer.messageID) {
		return
	}
	c.login.offer = nil
	if m.Properties.Subject == amqp.RabbitTokenTaken {
		wait := amqp.VerdictWait(jwks.UnverifiedExpiry(c.login.credentials.Password()))
		time.AfterFunc(wait, func() { c.conn.Do(offer.adopt) })
	}
}

// adopt makes the token the client's password, unless the home has ended the connection.
func (o *tokenOffer) adopt() {
	c := o.home.client
	if !o.home.isInUse() || o.serial < c.login.serial {
		return
	}
	c.login.credentials = c.login.credentials.WithPassword(o.token)
	c.login.serial = o.serial
	o.home.login.accepted = o.serial
	for _, b := range c.brokers {
		b.followToken()
	}
}

// hasOlderToken reports whether the client has renewed the token with which the broker knows it.
func (b *broker) hasOlderToken() bool {
	return b.ClientLogin && b.login.accepted < b.client.login.serial
}

// isStuckWithToken reports whether the broker knows the client by an older token, and takes no other.
func (b *broker) isStuckWithToken() bool {
	return b.hasOlderToken() && b.conn != nil && !b.conn.PeerTakesTokens()
}

// followToken sends the client's token to a broker that has an older one. Each token is tried once.
// A broker that does not know the request gets none, since it might store it as a message.
func (b *broker) followToken() {
	c := b.client
	serial := c.login.serial
	isDue := b.hasOlderToken() && b.login.sent < serial && !b.login.isSending
	if !isDue || !b.isInUse() || !b.conn.PeerTakesTokens() {
		return
	}
	token := c.login.credentials.Password()
	b.login.sent = serial
	b.login.latest = token
	b.login.isSending = true
	// This goroutine ends when the connection closes, or when the client's context is cancelled.
	go func() {
		err := b.conn.SendToken(c.ctx, token)
		c.conn.Do(func() { b.handleTokenSent(serial, err) })
	}()
}

func (b *broker) handleTokenSent(serial uint64, err error) {
	b.login.isSending = false
	if err == nil {
		b.login.accepted = max(b.login.accepted, serial)
	} else if b.isInUse() {
		b.client.router.Log.Warn("failed to pass on a client's new token: the client must reconnect when the old one expires",
			"hop", b.Name, "from", b.client.conn.RemoteAddr().String(), "error", err)
	}
	b.followToken()
}

// withoutToken masks the latest token in a broker's close, whose text may repeat a request.
func (b *broker) withoutToken(err error) error {
	e, ok := errors.AsType[*engine.ConnectionError](err)
	if !ok || b.login.latest == "" || !strings.Contains(e.Text, b.login.latest) {
		return err
	}
	masked := *e
	masked.Text = strings.ReplaceAll(e.Text, b.login.latest, "(token)")
	return &masked
}
