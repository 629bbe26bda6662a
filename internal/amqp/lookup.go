package amqp

import (
	"cmp"
	"context"
	"net"
	"time"

	"github.com/fingerpost/fingerpost/internal/net/httpproxy"
)

// socketAddress returns the host and port to which the socket is opened.
func (o *DialOptions) socketAddress() string {
	if o.Proxy != nil {
		return httpproxy.Address(o.Proxy)
	}
	return o.Address
}

// LookUp resolves the name that a dial with these options connects to, so that the time limit of
// that dial need not cover a slow name server. It reports whether there was a name to resolve.
// The options then hold the result, and serve one dial.
func (o *DialOptions) LookUp(ctx context.Context) (isName bool, err error) {
	if o.Connect != nil || o.Open != nil || o.LoggedIn != nil {
		return false, nil
	}
	host, port, _ := net.SplitHostPort(o.socketAddress())
	if net.ParseIP(host) != nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, HandshakeTimeout)
	defer cancel()
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return true, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	o.resolved = nil
	for _, ip := range ips {
		o.resolved = append(o.resolved, net.JoinHostPort(ip, port))
	}
	return true, nil
}

// connect opens the socket below any tunnel, TLS and WebSocket.
func (o *DialOptions) connect(ctx context.Context, address string) (net.Conn, error) {
	switch {
	case o.Connect != nil:
		return o.Connect(ctx, address)
	case len(o.resolved) > 0:
		return dialAny(ctx, o.resolved)
	}
	return DialTCP(ctx, address)
}

// headStart is how long a dial runs alone before the next address of its name is dialled too
// (RFC 8305, 5).
const headStart = 250 * time.Millisecond

// dialAny returns a socket to whichever address accepts first, or else the first error.
func dialAny(ctx context.Context, addresses []string) (nc net.Conn, err error) {
	type result struct {
		conn net.Conn
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result)
	for running := 0; running > 0 || len(addresses) > 0; {
		if len(addresses) > 0 {
			address := addresses[0]
			addresses = addresses[1:]
			running++
			go func() {
				conn, err := DialTCP(ctx, address)
				results <- result{conn, err}
			}()
		}
		select {
		case <-time.After(headStart):
		case r := <-results:
			running--
			switch {
			case r.err != nil:
				err = cmp.Or(err, r.err)
			case nc != nil:
				r.conn.Close()
			default:
				nc = r.conn
				addresses = nil
				cancel()
			}
		}
	}
	if nc == nil {
		return nil, err
	}
	return nc, nil
}
