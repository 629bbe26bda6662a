package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"google.golang.org/genproto/googleapis/rpc/context/attribute_context"
	rpchttp "google.golang.org/genproto/googleapis/rpc/http"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/fingerpost/fingerpost/messenger/component"
)

// ttl is the time to live of a request, for both the router and the yardsticks.
const ttl = time.Minute

// parts are the helper processes of the benchmarks. Each is this program, run again with the name
// of a part and an address as its arguments.
var parts = map[string]func(address string){
	"part-proxy": partProxy, "part-handler": partHandler, "part-server": partServer, "part-components": partComponents,
	"part-stream-relay": partStreamRelay, "part-tcp": partTCP, "part-launcher": partLauncher,
}

// lab is the components file of the measured router: two components in one released deployment.
const lab = `
platform: lab
environments: {prod: {vars: {}}}
virtualEnvironments: {prod: {environment: prod, release: {hello: {appDeployment: main}}}}
deployments:
  main:
    app: hello
    components:
      frontend: {hash: aaaaaaa, routes: [{id: 0, rule: "Path('/hello')"}, {id: 1, rule: "Path('/calls/{n}')"}], dependencies: {backend: {type: KubeFox}}}
      backend: {hash: bbbbbbb, defaultHandler: true}
components:
  - {app: hello, name: frontend, hash: aaaaaaa, token: t}
  - {app: hello, name: backend, hash: bbbbbbb, token: t}
`

// measureComponents makes a router pass HTTP requests to a component and return its responses. The
// yardsticks are the simplest Go programs that do the same with a unary gRPC call: a reverse proxy
// and, for information, a handler. Only the CPU time of the router and of each yardstick is
// measured. The client and the component run in other processes.
func measureComponents(s settings) []figure {
	dir, err := os.MkdirTemp(s.dir, "bench")
	check(err)
	defer os.RemoveAll(dir)
	check(os.WriteFile(filepath.Join(dir, "components.yaml"), []byte(strings.ReplaceAll(lab, "'", "`")), 0o600))
	config := "components: {file: components.yaml, grpc: 127.0.0.1:0, genesis: 127.0.0.1:0}\nnats: off\nlisteners: [{url: \"amqp://127.0.0.1:0\"}]\n"
	check(os.WriteFile(filepath.Join(dir, "router.yaml"), []byte(config), 0o600))

	router := startPart(s.router(), "--config", filepath.Join(dir, "router.yaml"))
	defer router.end()
	grpcAt := router.ready("ready grpc://")
	webAt := router.ready("ready genesis+http://")
	components := startPart(os.Args[0], "part-components", grpcAt)
	defer components.end()
	components.ready("ready")
	server := startPart(os.Args[0], "part-server", "127.0.0.1:0")
	defer server.end()
	serverAt := server.ready("ready ")
	proxy := startPart(os.Args[0], "part-proxy", serverAt)
	defer proxy.end()
	handler := startPart(os.Args[0], "part-handler", serverAt)
	defer handler.end()
	proxyAt := proxy.ready("ready ")
	handlerAt := handler.ready("ready ")

	count := max(int(s.turn.Milliseconds())*5, 64)
	var lines []figure
	for _, clients := range []int{1, 8, 64} {
		turn := func(p *part, at string) func() float64 {
			get(at, "/hello", 200, clients)
			return func() float64 {
				start := p.cpu()
				get(at, "/hello", count, clients)
				return float64(p.cpu()-start) / float64(count)
			}
		}
		took := interleave(s.count, turn(router, webAt), turn(proxy, proxyAt), turn(handler, handlerAt))
		what := fmt.Sprintf("HTTP request to a component, %d in flight: CPU per request", clients)
		lines = append(lines, compare(what, ns, took[0],
			"reverse proxy and unary call", took[1]).against("handler and unary call", took[2]))
	}
	components.end()
	return append(lines, measureCalls(s, router, grpcAt, webAt)...)
}

// measureCalls makes one component call another, alternately through the router and through a bare
// grpc-go stream relay. A call is a request and its response.
func measureCalls(s settings, router *part, grpcAt, webAt string) (lines []figure) {
	relay := startPart(os.Args[0], "part-stream-relay", "127.0.0.1:0")
	defer relay.end()
	relayGRPC := relay.ready("ready ")
	relayWeb := relay.ready("ready ")
	for _, clients := range []int{1, 8, 64} {
		calls := 1 + int(s.turn.Milliseconds())*10/clients // calls per HTTP request
		turn := func(p *part, grpcAt, webAt string) func() float64 {
			return func() float64 {
				components := startPart(os.Args[0], "part-components", grpcAt)
				defer components.end()
				components.ready("ready")
				get(webAt, "/calls/100", clients, clients)
				start := p.cpu()
				get(webAt, fmt.Sprintf("/calls/%d", calls), clients, clients)
				return float64(p.cpu()-start) / float64(calls*clients)
			}
		}
		took := interleave(s.count, turn(router, grpcAt, webAt), turn(relay, relayGRPC, relayWeb))
		what := fmt.Sprintf("Call between components, %d in flight: CPU per call", clients)
		lines = append(lines, compare(what, ns, took[0], "bare grpc-go stream relay", took[1]))
	}
	return lines
}

// get sends the requests over one connection per client. Each client sends its next request when
// the previous one is answered.
func get(at, path string, requests, clients int) {
	var running sync.WaitGroup
	defer running.Wait()
	for i := range clients {
		n := requests / clients
		if i < requests%clients {
			n++
		}
		running.Go(func() {
			conn, err := net.Dial("tcp", at)
			check(err)
			defer conn.Close()
			r := bufio.NewReader(conn)
			request := []byte("GET " + path + " HTTP/1.1\r\nHost: lab\r\nUser-Agent: bench/1\r\nAccept: */*\r\nX-Trace: 6f0c\r\n\r\n")
			for range n {
				_, err := conn.Write(request)
				check(err)
				answer, err := http.ReadResponse(r, nil)
				check(err)
				body, err := io.ReadAll(answer.Body)
				check(err)
				if answer.StatusCode != 200 || string(body) != "hello" {
					check(fmt.Errorf("%s: status %d: %s", path, answer.StatusCode, body))
				}
			}
		})
	}
}

// whileRead blocks until standard input closes, which happens when the parent process ends.
func whileRead() { io.Copy(io.Discard, os.Stdin) }

// partComponents runs the two components. The frontend answers directly, or first makes n
// sequential calls to the backend.
func partComponents(broker string) {
	connect := func(name, hash string, handle func(context.Context, *component.Component, *component.Request) (*component.Response, error)) {
		_, err := component.Connect(context.Background(), component.Options{
			Broker:   broker,
			Platform: "lab",
			App:      "hello",
			Name:     name,
			Hash:     hash,
			Token:    "t",
			Handle:   handle,
		})
		check(err)
	}
	hello := &component.Response{ContentType: "text/plain", Content: []byte("hello")}
	connect("backend", "bbbbbbb", func(context.Context, *component.Component, *component.Request) (*component.Response, error) {
		return hello, nil
	})
	connect("frontend", "aaaaaaa", func(ctx context.Context, c *component.Component, r *component.Request) (*component.Response, error) {
		n := 0
		fmt.Sscanf(r.Params["n"], "%d", &n)
		for range n {
			if _, err := c.Call(ctx, r, "backend", &component.Request{Content: []byte("hello")}); err != nil {
				return nil, err
			}
		}
		return hello, nil
	})
	fmt.Println("ready")
	whileRead()
}

// The gRPC method names of the reverse proxy, which forwards the whole request, and of the handler.
const (
	proxyCall  = "/bench/Forward"
	handleCall = "/bench/Hello"
)

// partServer answers the unary calls.
func partServer(address string) {
	ln, err := net.Listen("tcp", address)
	check(err)
	s := grpc.NewServer()
	method := func(name string, q func() any, answer func() any) grpc.MethodDesc {
		return grpc.MethodDesc{MethodName: name, Handler: func(_ any, _ context.Context, read func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			if err := read(q()); err != nil {
				return nil, err
			}
			return answer(), nil
		}}
	}
	s.RegisterService(&grpc.ServiceDesc{ServiceName: "bench", HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{
		method("Hello", func() any { return &attribute_context.AttributeContext_Request{} }, func() any { return wrapperspb.String("hello") }),
		method("Forward", func() any { return &rpchttp.HttpRequest{} }, func() any {
			return &rpchttp.HttpResponse{
				Status:  200,
				Headers: []*rpchttp.HttpHeader{{Key: "Content-Type", Value: "text/plain"}},
				Body:    []byte("hello"),
			}
		}),
	}}, nil)
	fmt.Println("ready " + ln.Addr().String())
	go s.Serve(ln)
	whileRead()
}

// partProxy is the main yardstick: a reverse proxy whose transport is a unary call.
func partProxy(server string) {
	conn := dial(server)
	serve(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = r.In.Host
		},
		Transport: unaryCall{conn},
	})
}

// unaryCall sends a request to the server and returns its response, using a gRPC call.
type unaryCall struct{ conn *grpc.ClientConn }

func (c unaryCall) RoundTrip(r *http.Request) (*http.Response, error) {
	q := &rpchttp.HttpRequest{Method: r.Method, Uri: r.URL.String()}
	for k, list := range r.Header {
		for _, v := range list {
			q.Headers = append(q.Headers, &rpchttp.HttpHeader{Key: k, Value: v})
		}
	}
	if r.Body != nil && r.Body != http.NoBody {
		var err error
		if q.Body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), ttl)
	defer cancel()
	answer := &rpchttp.HttpResponse{}
	if err := c.conn.Invoke(ctx, proxyCall, q, answer); err != nil {
		return nil, err
	}
	h := make(http.Header, len(answer.Headers))
	for _, x := range answer.Headers {
		h.Add(x.Key, x.Value)
	}
	return &http.Response{
		StatusCode: int(answer.Status), Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Header: h, Request: r,
		Body: io.NopCloser(bytes.NewReader(answer.Body)), ContentLength: int64(len(answer.Body)),
	}, nil
}

// partHandler does less than a proxy. It is a handler that converts a request to a message, makes
// the call, and writes the reply.
func partHandler(server string) {
	conn := dial(server)
	serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := &attribute_context.AttributeContext_Request{
			Method: r.Method, Host: r.Host, Path: r.URL.Path, Query: r.URL.RawQuery, Scheme: "http", Headers: make(map[string]string, len(r.Header)),
		}
		for k, v := range r.Header {
			q.Headers[k] = strings.Join(v, ",")
		}
		ctx, cancel := context.WithTimeout(r.Context(), ttl)
		defer cancel()
		answer := &wrapperspb.StringValue{}
		if err := conn.Invoke(ctx, handleCall, q, answer); err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		w.Header().Set("Content-Type", "text/plain")
		io.WriteString(w, answer.Value)
	}))
}

func dial(server string) *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///"+server, grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(err)
	return conn
}

// serve serves HTTP until the parent process ends.
func serve(h http.Handler) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	fmt.Println("ready " + ln.Addr().String())
	go http.Serve(ln, h)
	whileRead()
}
