package trust

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func request(from, host string, headers ...string) *http.Request {
	r := httptest.NewRequest("GET", "/", nil)
	r.RemoteAddr, r.Host = from, host
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Add(name, value)
	}
	return r
}

func TestLocalNeedsLoopbackAndAKnownHost(t *testing.T) {
	for _, c := range []struct {
		from, host string
		want       bool
	}{
		{"127.0.0.1:9", "127.0.0.1:8080", true},
		{"127.0.0.2:9", "LOCALHOST.", true},
		{"[::1]:9", "[::1]", true},
		{"[::ffff:127.0.0.1]:9", "", true},
		{"127.0.0.1:9", "Router.Example:8080", true},
		{"127.0.0.1:9", "other.example", false},
		{"127.0.0.1:9", "localhost.other.example", false},
		{"127.0.0.1:9", "127.0.0.1.other.example", false},
		{"192.0.2.1:9", "localhost", false},
		{"nonsense", "localhost", false},
	} {
		peer := RequestPeer(request(c.from, c.host))
		if got := (Policy{Hosts: []string{"router.example"}}).Local(peer); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
		if (Policy{DistrustLoopback: true}).Local(peer) {
			t.Errorf("%+v is local although loopback is distrusted", c)
		}
	}
	if !(Policy{}).Local(SocketPeer(&net.TCPAddr{IP: net.IPv6loopback})) || (Policy{}).Local(SocketPeer(&net.UnixAddr{})) {
		t.Error("a socket is local exactly if it is TCP from loopback")
	}
}

func TestAProxyHeaderMakesARequestRemote(t *testing.T) {
	for name := range strings.FieldsSeq(`Forwarded Via X-Forwarded-For X-Forwarded-Host X-Forwarded-Proto X-Real-IP X-Client-IP True-Client-IP
		CF-Connecting-IP Fastly-Client-IP X-Cluster-Client-IP X-Envoy-External-Address X-Original-URI X-Azure-ClientIP CDN-Loop`) {
		for _, value := range []string{"127.0.0.1", ""} {
			if (Policy{}).Local(RequestPeer(request("127.0.0.1:9", "localhost", name+": "+value))) {
				t.Errorf("%s: %q is local", name, value)
			}
		}
	}
	if !(Policy{}).Local(RequestPeer(request("127.0.0.1:9", "localhost", "User-Agent: curl", "Origin: http://localhost"))) {
		t.Error("ordinary headers make a request remote")
	}
}

func TestOnlyLoopbackListenersCheckTheHost(t *testing.T) {
	for _, private := range []bool{false, true} {
		r := request("127.0.0.1:9", "other.example")
		peer := RequestPeer(r.WithContext(context.WithValue(r.Context(), privateKey{}, private)))
		if err := (Policy{}).CheckHost(peer); (err != nil) != private {
			t.Errorf("bound to loopback: %v; got %v", private, err)
		}
		if err := (Policy{Hosts: []string{"*"}}).CheckHost(peer); err != nil {
			t.Error(err)
		}
	}
}

func TestWhichPagesMayFetch(t *testing.T) {
	for _, c := range []struct {
		host, header string
		want         bool
	}{
		{"localhost:80", "User-Agent: curl", true},
		{"localhost:80", "Origin: https://app.example", true},
		{"localhost:80", "Origin: http://localhost:80", true},
		{"localhost:80", "Origin: http://localhost:81", false},
		{"localhost:80", "Origin: null", false},
		{"localhost:80", "Sec-Fetch-Site: none", true},
		{"localhost:80", "Sec-Fetch-Site: same-origin", true},
		{"localhost:80", "Sec-Fetch-Site: same-site", false},
		{"localhost:80", "Sec-Fetch-Site: cross-site", false},
		{"app.example", "Sec-Fetch-Site: same-origin", true},
		{"other.example", "Sec-Fetch-Site: same-origin", false},
		{"192.0.2.1", "Referer: https://app.example/page", true},
		{"192.0.2.1", "Referer: http://other.example/", false},
	} {
		r := request("127.0.0.1:9", c.host, c.header)
		if err := (Origins{"https://app.example"}).CheckFetch(r); (err == nil) != c.want {
			t.Errorf("%+v: got %v", c, err)
		}
		if err := (Origins{"*"}).CheckFetch(r); err != nil {
			t.Errorf("%+v with *: %v", c, err)
		}
	}
}
