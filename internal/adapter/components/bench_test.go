//go:build unix

package components

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/adapter/components/rules"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// cpu is the processor time of this process.
func cpu() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// BenchmarkCall measures what the broker itself does for a call between components: it parses,
// routes and queues a request and its response. gRPC is not part of it.
func BenchmarkCall(b *testing.B) {
	x := startBroker(b, Options{})
	join := func(w who) *stream {
		s := newStream(x.broker)
		s.id = proto.Component{Type: objects.TypeKubeFox, App: w.app, Name: w.name, Hash: w.hash, ID: randomID()}
		s.key, s.out = s.id.Key(), &grpcStream{ss: discardStream{}}
		x.broker.streams.put(s)
		x.must(x.broker.join(s))
		b.Cleanup(func() { x.broker.leave(s); s.end(errShutdown) })
		return s
	}
	caller, callee := join(frontend), join(backend)
	e := &proto.Event{
		ID: proto.NewID(), ParentID: proto.NewID(), Type: proto.TypeComponent, Category: proto.Request, CreateTime: 1 << 60, TTL: int64(time.Minute),
		HasContext: true, Context: proto.Context{Platform: "lab", Environment: "qa", Deployment: "hello-main"}, HasSource: true, Source: caller.id,
		HasTarget: true, Target: proto.Component{Type: objects.TypeKubeFox, Name: "backend"}, ContentType: "text/plain", Content: []byte("hello"),
	}
	request := e.Append(nil, proto.D4)
	e.ID, e.ParentID, e.Category, e.Source, e.Target = proto.NewID(), e.ID, proto.Response, callee.id, caller.id
	e.Target.BrokerID, e.Values = x.broker.id.ID, []proto.Entry{{Key: "statusCode", Value: []byte("200")}}
	response := e.Append(nil, proto.D4)

	in, f := x.broker.newInlet(1000), rules.NewFinder()
	pass := func(event []byte, from, to *stream) {
		r := incomings.Get().(*incoming)
		r.bytes = append(r.bytes[:0], event...)
		if err := from.handleEvent(in, f, r); err != nil {
			b.Fatal(err)
		}
		if in.flush(); to.sent != from.received {
			b.Fatal("the event did not arrive")
		}
	}
	b.ReportAllocs()
	start := cpu()
	for b.Loop() {
		pass(request, caller, callee)
		pass(response, callee, caller)
	}
	b.ReportMetric(float64(cpu()-start)/float64(b.N), "cpu-ns/op")
}

// discardStream is a gRPC stream that writes nothing.
type discardStream struct{ grpc.ServerStream }

func (discardStream) SendMsg(m any) error {
	data, err := codec{}.Marshal(m)
	data.Free()
	return err
}

// An HTTP request, a component, and the response, client and component in this process too; and the simplest that does the same: a handler that makes a unary
// gRPC call. What is reported is the processor time of all of it.
func BenchmarkRequest(b *testing.B) {
	b.Run("broker", func(b *testing.B) {
		x := startBroker(b, Options{})
		f := x.connect(frontend)
		f.handler = func(r *received) { f.respond(r, 200, "hello", nil) }
		benchGet(b, x.http+"/prod/hello")
	})
	b.Run("proxy and unary call", func(b *testing.B) {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			b.Fatal(err)
		}
		s := grpc.NewServer(grpc.ForceServerCodecV2(frames{}))
		s.RegisterService(&grpc.ServiceDesc{ServiceName: "s", HandlerType: (*any)(nil), Methods: []grpc.MethodDesc{{MethodName: "m",
			Handler: func(_ any, _ context.Context, dec func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
				var q frame
				if err := dec(&q); err != nil {
					return nil, err
				}
				return frame("hello"), nil
			}}}}, nil)
		go s.Serve(ln)
		defer s.Stop()
		conn, err := grpc.NewClient("passthrough:///"+ln.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.ForceCodecV2(frames{})))
		if err != nil {
			b.Fatal(err)
		}
		defer conn.Close()
		web, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			b.Fatal(err)
		}
		h := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			q := rules.MapRequest(r)
			e := (&Broker{options: Options{}.withDefaults()}).requestOf(&q, r)
			var answer frame
			if err := conn.Invoke(r.Context(), "/s/m", frame(e.Append(nil, proto.D4)), &answer); err != nil {
				w.WriteHeader(502)
				return
			}
			w.Write(answer)
		})}
		go h.Serve(web)
		defer h.Close()
		benchGet(b, "http://"+web.Addr().String()+"/prod/hello")
	})
}

// requestOf is the event of a request without a body.
func (b *Broker) requestOf(q *rules.Request, r *http.Request) *proto.Event {
	b.now.Store(&situation{objects: &objects.Objects{Platform: "lab"}, released: &released{}})
	return b.requestEvent(q, r, nil)
}

func benchGet(b *testing.B, url string) {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}}
	defer client.CloseIdleConnections()
	b.ReportAllocs()
	b.SetParallelism(8)
	start := cpu()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			r, err := client.Get(url)
			if err != nil {
				b.Error(err)
				return
			}
			if r.StatusCode != 200 {
				b.Error(fmt.Errorf("status %d", r.StatusCode))
			}
			io.Copy(io.Discard, r.Body)
			r.Body.Close()
		}
	})
	b.ReportMetric(float64(cpu()-start)/float64(b.N), "cpu-ns/op")
}
