package websocket

import (
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/gobwas/ws"

	"github.com/fingerpost/fingerpost/internal/base/trust"
)

// handshakeWait is how long a client may take to read the answer of the handshake.
const handshakeWait = 10 * time.Second

// Gate says which requests may become WebSockets. The zero value takes all programs, and no web page but those of an address here.
type Gate struct {
	Origins trust.Origins // the web pages that may connect

	Protocol string // the subprotocol, which the client must offer; empty: none is agreed on
	Alias    string // another name that clients may offer for Protocol; empty: none
	Speaks   string // what is spoken here, for who does not upgrade: "AMQP 1.0"
}

// Upgrade makes a WebSocket of a request, or refuses it: then it has answered, and nc is nil. already are bytes that were read behind the request.
//
// The handler then returns and leaves nc to a goroutine that it starts: nothing of net/http stays in memory for it.
func (g Gate) Upgrade(w http.ResponseWriter, r *http.Request) (nc net.Conn, already []byte) {
	if status, text := g.Refuse(r); status != 0 {
		if status == http.StatusUpgradeRequired {
			w.Header().Set("Connection", "Upgrade")
			w.Header().Set("Upgrade", "websocket")
		}
		http.Error(w, text, status)
		return nil, nil
	}
	up := ws.HTTPUpgrader{Timeout: handshakeWait}
	if g.Protocol != "" {
		up.Protocol = g.accepts
	}
	nc, rw, _, err := up.Upgrade(r, w)
	if err != nil {
		if nc != nil {
			nc.Close()
		}
		return nil, nil
	}
	if n := rw.Reader.Buffered(); n > 0 {
		b, _ := rw.Reader.Peek(n)
		already = slices.Clone(b)
	}
	return nc, already
}

// Refuse tells why a request is no WebSocket that may be: an HTTP status and words; 0 where it may.
func (g Gate) Refuse(r *http.Request) (status int, text string) {
	switch err := g.Origins.Check(r); {
	case !strings.EqualFold(r.Header.Get("Upgrade"), "websocket"):
		return http.StatusUpgradeRequired, g.speaks()
	case err != nil:
		return http.StatusForbidden, err.Error()
	case g.Protocol != "" && !g.acceptsOne(r.Header.Values("Sec-WebSocket-Protocol")):
		return http.StatusBadRequest, "the WebSocket subprotocol " + g.Protocol + " is required"
	}
	return 0, ""
}

func (g Gate) speaks() string {
	text := "upgrade to websocket"
	if g.Speaks != "" {
		text = "this is " + g.Speaks + " over WebSocket: " + text
	}
	if g.Protocol != "" {
		text += ", subprotocol " + g.Protocol
	}
	return text
}

func (g Gate) accepts(protocol string) bool {
	return protocol != "" && (protocol == g.Protocol || protocol == g.Alias)
}

func (g Gate) acceptsOne(lists []string) bool {
	for _, list := range lists {
		for name := range strings.SplitSeq(list, ",") {
			if g.accepts(strings.TrimSpace(name)) {
				return true
			}
		}
	}
	return false
}
