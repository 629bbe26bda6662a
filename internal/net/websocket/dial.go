package websocket

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gobwas/ws"
)

// DialOptions configures the client end. The zero value is usable.
type DialOptions struct {
	Address   string      // the host:port to connect to; empty means that of the URL
	TLS       *tls.Config // used for wss; nil means the system's roots
	Header    http.Header // extra headers for the request
	Protocols []string    // the subprotocols to offer; if there are any, the server must choose one
	Conn      Options
}

// RefusedError is a server's refusal of the handshake.
type RefusedError struct {
	Status int    // the HTTP status
	Text   string // the first line of the response body
}

func (e *RefusedError) Error() string {
	if e.Text == "" {
		return fmt.Sprintf("the server refuses with %d %s", e.Status, http.StatusText(e.Status))
	}
	return fmt.Sprintf("the server refuses with %d: %s", e.Status, e.Text)
}

// HideEcho removes the server's text from the refusal of a URL with a query, since it may echo a secret.
func HideEcho(err error, address string) {
	if refused, ok := errors.AsType[*RefusedError](err); ok && strings.Contains(address, "?") {
		refused.Text = ""
	}
}

// Dial connects to a ws: or wss: URL. Errors do not name the URL: there may be a token in it.
func Dial(ctx context.Context, address string, o DialOptions) (*Conn, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, errors.New("the WebSocket's URL cannot be parsed")
	}
	port := map[string]string{"ws": "80", "wss": "443"}[u.Scheme]
	if port == "" || u.Hostname() == "" {
		return nil, errors.New("a WebSocket's URL is ws://HOST… or wss://HOST…")
	}
	if u.Port() != "" {
		port = u.Port()
	}
	nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", cmp.Or(o.Address, net.JoinHostPort(u.Hostname(), port)))
	if err != nil {
		return nil, err
	}
	if u.Scheme == "wss" {
		if nc, err = secure(ctx, nc, u.Hostname(), o.TLS); err != nil {
			return nil, err
		}
	}
	nc, already, err := handshake(ctx, nc, u, o)
	if err != nil {
		return nil, err
	}
	return New(nc, already, true, o.Conn), nil
}

func secure(ctx context.Context, nc net.Conn, name string, config *tls.Config) (net.Conn, error) {
	if config == nil {
		config = &tls.Config{}
	}
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName = name
	}
	t := tls.Client(nc, config)
	if err := t.HandshakeContext(ctx); err != nil {
		nc.Close()
		return nil, fmt.Errorf("TLS: %w", err)
	}
	return t, nil
}

// DialStream performs the client handshake on nc, offers the given subprotocols, and returns a
// Stream. host and path are as in the URL: host includes the port, and path may have a query.
func DialStream(ctx context.Context, nc net.Conn, host, path string, protocols ...string) (*Stream, error) {
	u, err := url.ParseRequestURI(cmp.Or(path, "/"))
	if err != nil {
		u = &url.URL{Path: path}
	}
	u.Host = host
	_, isTLS := nc.(*tls.Conn)
	nc, already, err := handshake(ctx, nc, u, DialOptions{Protocols: protocols})
	HideEcho(err, path)
	if !isTLS && errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w; if the port has TLS, write wss://", err)
	}
	if err != nil { // The query may hold a secret.
		return nil, fmt.Errorf("WebSocket with %s%s: %w", host, u.EscapedPath(), err)
	}
	return NewStream(nc, already, true), nil
}

// handshake performs the client handshake, and gives up when ctx ends. If it fails, it closes nc.
func handshake(ctx context.Context, nc net.Conn, u *url.URL, o DialOptions) (_ net.Conn, already []byte, err error) {
	if deadline, ok := ctx.Deadline(); ok {
		nc.SetDeadline(deadline)
	}
	stop := context.AfterFunc(ctx, func() { nc.SetDeadline(time.Unix(1, 0)) })
	var refused *RefusedError
	d := ws.Dialer{Protocols: o.Protocols, Header: ws.HandshakeHeaderHTTP(o.Header)}
	d.OnStatusError = func(status int, _ []byte, answer io.Reader) {
		// a response without a declared length may never end
		nc.SetReadDeadline(time.Now().Add(time.Second))
		refused = &RefusedError{status, firstLine(answer)}
	}
	br, hs, err := d.Upgrade(nc, &url.URL{Scheme: "ws", Host: u.Host, Path: u.Path, RawPath: u.RawPath, RawQuery: u.RawQuery})
	switch {
	case !stop() || ctx.Err() != nil:
		err = ctx.Err()
	case refused != nil:
		err = refused
	case err == nil && len(o.Protocols) > 0 && hs.Protocol == "":
		err = errors.New("the peer does not speak the subprotocol " + strings.Join(o.Protocols, " or "))
	}
	if err != nil {
		nc.Close()
		return nil, nil, err
	}
	nc.SetDeadline(time.Time{})
	if br != nil {
		b, _ := br.Peek(br.Buffered())
		already = slices.Clone(b)
		ws.PutReader(br)
	}
	return nc, already, nil
}

// firstLine returns the first line of a response's body, truncated and without control characters.
func firstLine(answer io.Reader) string {
	r, err := http.ReadResponse(bufio.NewReader(io.LimitReader(answer, 16<<10)), nil)
	if err != nil {
		return ""
	}
	defer r.Body.Close()
	b, _ := io.ReadAll(io.LimitReader(r.Body, 200))
	line, _, _ := strings.Cut(string(b), "\n")
	return strings.Map(func(c rune) rune {
		if c < ' ' || c == 0x7f || c == '\uFFFD' {
			return -1
		}
		return c
	}, strings.TrimSpace(line))
}
