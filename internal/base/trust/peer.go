package trust

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Peer records how a connection arrived. A connection stores it, so that a policy that changes can
// judge the connection again. The zero value is a remote peer.
type Peer struct {
	loopback  bool   // the socket's other end has a loopback address
	forwarded bool   // the request has a header that proxies add, or came by the PROXY protocol
	name      string // the Host header's name; empty for an IP address, localhost, or no HTTP
	private   bool   // the HTTP listener is bound to loopback
}

// ProxiedAddr is an address of a connection that came through the PROXY protocol. Such a connection is never
// local, whatever the address is.
type ProxiedAddr struct{ *net.TCPAddr }

// IPOf returns the IP address in a TCP address, proxied or not. It is for counting and matching peers; only
// Policy.Local says whether one is local.
func IPOf(a net.Addr) (ip netip.Addr, ok bool) {
	if p, isProxied := a.(ProxiedAddr); isProxied {
		a = p.TCPAddr
	}
	t, ok := a.(*net.TCPAddr)
	return t.AddrPort().Addr().Unmap(), ok
}

// SocketPeer describes a connection that carries no HTTP.
func SocketPeer(remote net.Addr) Peer { return Peer{loopback: isLoopback(remote)} }

// RequestPeer describes an HTTP request, or the WebSocket that it becomes.
func RequestPeer(r *http.Request) Peer {
	remote, _ := netip.ParseAddrPort(r.RemoteAddr) // the zero address is not loopback
	p := Peer{loopback: remote.Addr().IsLoopback(), name: hostName(r.Host)}
	p.private, _ = r.Context().Value(privateKey{}).(bool)
	_, p.forwarded = r.Context().Value(http.LocalAddrContextKey).(ProxiedAddr)
	for header := range r.Header {
		p.forwarded = p.forwarded || isProxyHeader(header)
	}
	return p
}

type privateKey struct{}

// BaseContext is for the field of that name in http.Server. It tells RequestPeer whether the
// listener is bound to loopback.
func BaseContext(ln net.Listener) context.Context {
	return context.WithValue(context.Background(), privateKey{}, isLoopback(ln.Addr()))
}

func isLoopback(a net.Addr) bool {
	t, ok := a.(*net.TCPAddr) // A ProxiedAddr is not one.
	return ok && t.IP.IsLoopback()
}

// isProxyHeader reports whether a header shows that a proxy, tunnel or CDN passed the request on.
// Its value is irrelevant: a client that forges one can only lose rights.
func isProxyHeader(name string) bool {
	name = strings.ToLower(name)
	has := func(part string) bool { return strings.Contains(name, part) }
	return name == "via" || name == "cdn-loop" || slices.ContainsFunc([]string{
		"forwarded", // Forwarded (RFC 7239), X-Forwarded-*, X-Original-Forwarded-For
		"real-ip", "client-ip", "clientip", "connecting-ip", "remote-ip", "remote-addr", "originating-ip",
		"x-original-", "x-envoy-", "x-proxyuser-", "x-arr-", "cf-ray", "tailscale-",
	}, has)
}

// IsFixedHost reports whether a Host header names an IP address or localhost. Nobody can point
// these at the router through DNS.
func IsFixedHost(host string) bool { return hostName(host) == "" }

// hostName returns the DNS name in a Host header, without the port. It is empty for a fixed host.
func hostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil || sameName(host, "localhost") {
		return ""
	}
	return host
}

func sameName(a, b string) bool {
	return strings.EqualFold(strings.TrimSuffix(a, "."), strings.TrimSuffix(b, "."))
}
