package component

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"

	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

const jsonType = "application/json; charset=UTF-8"

// Options identifies a component and its broker. TLS, Routes and MaxEvent are optional, and the
// other fields are required.
type Options struct {
	// Broker is the address of the router's KubeFox listener, as HOST:PORT.
	Broker string
	// TLS configures the connection to the broker. If it is nil, TLS is not used.
	TLS *tls.Config
	// Platform is the name of the KubeFox platform that the component runs on.
	Platform string
	// App is the name of the application that the component belongs to.
	App string
	// Name is the component's name.
	Name string
	// Hash identifies the component's build. It must match the hash in the deployment.
	Hash string
	// Token authenticates the component. It may be empty if TLS has a client certificate for the
	// component's account.
	Token string
	// Routes lists the routes to register. They are used only if the deployment gives the component
	// no routes.
	Routes []Route
	// MaxEvent is the maximum size in bytes of a sent or received event. Zero means 8 MiB.
	MaxEvent int

	// Handle answers a request. Each call runs in its own goroutine, and its response is sent back.
	//
	// A returned error becomes an error event, whose text the HTTP client sees. An [*Error] sets
	// its own HTTP status, and any other error gives 500. A panic is logged with slog and answered
	// with 500.
	Handle func(ctx context.Context, c *Component, r *Request) (*Response, error)
}

// Route selects requests for the component.
type Route struct {
	// ID identifies the route in [Request.RouteID].
	ID int `json:"id"`
	// Rule is the KubeFox rule that a request must match, such as "Path(`/hello`)".
	Rule string `json:"rule"`
}

// Request is an event that expects a response.
type Request struct {
	// ID is the event's unique id.
	ID string
	// Type is the event's type, such as "io.kubefox.http".
	Type string
	// RouteID is the ID of the route that matched. It is -1 if the request was sent to the
	// component by name.
	RouteID int
	// Params holds the text that each placeholder of the route's rule matched.
	Params map[string]string
	// Values holds the event's decoded values, such as "method", "path" and "header".
	Values map[string]any
	// Env holds the environment's variables that the component's envVarSchema names.
	Env map[string]any
	// ContentType is the MIME type of Content.
	ContentType string
	// Content is the request's body.
	Content []byte

	event *proto.Event
}

// Text returns the named entry of Values, or "" if the entry is missing or not a string.
func (r *Request) Text(name string) string {
	s, _ := r.Values[name].(string)
	return s
}

// Response is the answer to a request.
type Response struct {
	// Status is the HTTP status code. Zero means 200.
	Status int
	// Header holds the HTTP headers. It may be nil.
	Header map[string][]string
	// ContentType is the MIME type of Content.
	ContentType string
	// Content is the response's body.
	Content []byte
}

// Error is the content of an error event, which answers a request that has failed.
type Error struct {
	// Code is KubeFox's numeric error code.
	Code int `json:"code,omitempty"`
	// GRPC is the corresponding gRPC status code.
	GRPC int `json:"grpcCode,omitempty"`
	// HTTP is the status code that an HTTP client gets.
	HTTP int `json:"httpCode,omitempty"`
	// Msg describes the error.
	Msg string `json:"msg,omitempty"`
	// Cause is the text of the underlying error. It may be empty.
	Cause string `json:"cause,omitempty"`
}

// Error returns Msg, followed by Cause if that is set.
func (e *Error) Error() string {
	if e.Cause == "" {
		return e.Msg
	}
	return e.Msg + ": " + e.Cause
}

// Component is a connected component. Its methods are safe for concurrent use.
type Component struct {
	options Options
	id      proto.Component
	conn    *grpc.ClientConn
	stream  grpc.ClientStream
	ctx     context.Context
	cancel  context.CancelFunc

	handlers sync.WaitGroup
	ended    chan struct{} // closed after err is set
	err      error

	writing sync.Mutex // serializes calls of SendMsg

	mu    sync.Mutex // guards the fields below; a leaf lock
	calls map[string]chan *proto.Event
}

// receiveWindow is how many bytes the broker may send ahead. Without a fixed window grpc-go measures
// the link with pings, which at a low rate cost both ends as many system calls as the events do.
const receiveWindow = 4 << 20

// ErrEnded means that the stream to the broker has ended. Call [Connect] again.
var ErrEnded = errors.New("the stream has ended")

// Connect connects to the broker and registers the component. The component then handles requests
// until [Component.Close] is called or the stream ends, which [Component.Wait] reports. It does not
// reconnect. ctx limits only the connecting and registering.
func Connect(ctx context.Context, o Options) (*Component, error) {
	o.MaxEvent = cmp.Or(o.MaxEvent, 8<<20)
	c := &Component{options: o, ended: make(chan struct{}), calls: map[string]chan *proto.Event{}}
	c.id = proto.Component{Type: "KubeFox", App: o.App, Name: o.Name, Hash: o.Hash, ID: strings.ToLower(rand.Text()[:10])}
	secure := insecure.NewCredentials()
	if o.TLS != nil {
		secure = credentials.NewTLS(o.TLS)
	}
	var err error
	c.conn, err = grpc.NewClient(o.Broker, grpc.WithTransportCredentials(secure),
		grpc.WithStaticStreamWindowSize(receiveWindow), grpc.WithStaticConnWindowSize(receiveWindow),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(frames{}), grpc.MaxCallRecvMsgSize(o.MaxEvent), grpc.MaxCallSendMsgSize(o.MaxEvent)))
	if err != nil {
		return nil, fmt.Errorf("component: %w", err)
	}
	c.ctx, c.cancel = context.WithCancel(metadata.AppendToOutgoingContext(context.Background(),
		"app", o.App, "component", o.Name, "hash", o.Hash, "id", c.id.ID,
		"platform", o.Platform, "pod", "", "token", o.Token, "type", c.id.Type))
	stop := context.AfterFunc(ctx, c.cancel)
	err = c.register()
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		c.cancel()
		c.conn.Close()
		return nil, fmt.Errorf("component %s: %w", o.Name, err)
	}
	go c.read()
	return c, nil
}

// register opens the stream and sends the registration.
func (c *Component) register() (err error) {
	desc := grpc.StreamDesc{StreamName: "Subscribe", ServerStreams: true, ClientStreams: true}
	if c.stream, err = c.conn.NewStream(c.ctx, &desc, "/kubefox.proto.v1.Broker/Subscribe"); err != nil {
		return err
	}
	definition, err := json.Marshal(map[string]any{"type": c.id.Type, "routes": c.options.Routes, "hash": ""})
	if err != nil {
		return err
	}
	e := &proto.Event{ID: proto.NewID(), Type: proto.TypeRegister, Category: proto.Request, TTL: int64(5 * time.Second),
		HasContext: true, Context: proto.Context{Platform: c.options.Platform},
		HasSource: true, Source: c.id, ContentType: jsonType, Content: definition}
	c.send(e) // If this fails, RecvMsg returns the reason.
	var f frame
	if err := c.stream.RecvMsg(&f); err != nil {
		return err
	}
	m, err := parseMatched(f)
	if err != nil || m.Type != e.Type || m.Category != proto.Response || m.ParentID != e.ID {
		return errors.New("the broker did not answer the registration")
	}
	return nil
}

// Wait blocks until the stream ends, and returns the reason.
func (c *Component) Wait() error {
	<-c.ended
	return c.err
}

// Close ends the stream and waits for the handlers.
func (c *Component) Close() {
	c.cancel()
	<-c.ended
	c.handlers.Wait()
	c.conn.Close()
}

func (c *Component) send(e *proto.Event) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	return c.stream.SendMsg(frame(e.Append(nil, proto.D4)))
}

// read receives and dispatches events until the stream ends.
func (c *Component) read() {
	defer close(c.ended)
	defer c.cancel()
	for {
		var f frame
		if c.err = c.stream.RecvMsg(&f); c.err != nil {
			return
		}
		m, err := parseMatched(f)
		if err != nil {
			c.err = err
			return
		}
		start := time.Now()
		switch m.Category {
		case proto.Response:
			c.mu.Lock()
			if answer := c.calls[m.ParentID]; answer != nil {
				// The channel has capacity 1 and is used once, so this never blocks.
				answer <- &m.Event
				delete(c.calls, m.ParentID)
			}
			c.mu.Unlock()
		case proto.Request, proto.Message:
			c.handlers.Go(func() { c.handle(m, start) })
		}
	}
}

// handle calls the handler and, if the event is a request, sends the response.
func (c *Component) handle(m *matched, start time.Time) {
	ctx, cancel := context.WithDeadline(c.ctx, start.Add(time.Duration(m.TTL)))
	defer cancel()
	r := m.request()
	answer, err := c.guarded(ctx, r)
	if m.Category != proto.Request {
		return
	}
	e := m.answer(c.id, int64(time.Until(start.Add(time.Duration(m.TTL)))))
	if e.TTL <= 0 {
		return
	}
	switch {
	case err != nil:
		f, ok := errors.AsType[*Error](err)
		if !ok {
			f = &Error{GRPC: 2, HTTP: 500, Msg: "unexpected error", Cause: err.Error()}
		}
		e.Type = proto.TypeError
		e.ContentType = jsonType
		e.Content, _ = json.Marshal(f)
	case answer == nil:
		answer = &Response{}
		fallthrough
	default:
		setResponse(e, answer)
	}
	c.send(e)
}

// guarded calls the handler, and turns a panic into an error for this request.
func (c *Component) guarded(ctx context.Context, r *Request) (answer *Response, err error) {
	defer func() {
		if p := recover(); p != nil {
			slog.Error("a handler panicked", "component", c.options.Name, "panic", p, "stack", string(debug.Stack()))
			err = errors.New("the handler panicked")
		}
	}()
	return c.options.Handle(ctx, c, r)
}

// Call sends the request call to the named component and waits for the response. r is the request
// being handled, and name is resolved in r's KubeFox context. A nil call sends an empty request.
//
// If the other component fails or ctx ends, the error is an [*Error]. If the stream has ended, it
// is [ErrEnded].
func (c *Component) Call(ctx context.Context, r *Request, name string, call *Request) (*Response, error) {
	return c.call(ctx, r, proto.Component{Type: "KubeFox", Name: name}, proto.TypeComponent, call)
}

// CallHTTP is like [Component.Call], but calls an HTTP adapter that is one of the component's
// dependencies. call.Values may hold "method", "header" (an http.Header) and "url". The path and
// query of "url" are added to the adapter's URL.
func (c *Component) CallHTTP(ctx context.Context, r *Request, name string, call *Request) (*Response, error) {
	return c.call(ctx, r, proto.Component{Type: "HTTPAdapter", Name: name}, "io.kubefox.http", call)
}

// call sends a request to target and waits for the response. kind is the event's type if call.Type
// is empty.
func (c *Component) call(ctx context.Context, r *Request, target proto.Component, kind string, call *Request) (*Response, error) {
	if call == nil {
		call = &Request{}
	}
	left := time.Duration(r.event.TTL)
	if deadline, ok := ctx.Deadline(); ok {
		left = min(left, time.Until(deadline))
	}
	e := &proto.Event{ID: proto.NewID(), ParentID: r.ID, Span: r.event.Span, Type: call.Type, Category: proto.Request,
		CreateTime: time.Now().UnixNano(), TTL: int64(left),
		HasContext: true, Context: r.event.Context, HasSource: true, Source: c.id, HasTarget: true, Target: target,
		ContentType: call.ContentType, Content: call.Content}
	if e.Type == "" {
		e.Type = kind
	}
	for name, v := range call.Values {
		text, err := json.Marshal(v)
		if err != nil {
			return nil, err
		}
		e.Values = append(e.Values, proto.Entry{Key: name, Value: text})
	}
	answer := make(chan *proto.Event, 1)
	c.mu.Lock()
	c.calls[e.ID] = answer
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		delete(c.calls, e.ID)
		c.mu.Unlock()
	}()
	if err := c.send(e); err != nil {
		return nil, ErrEnded
	}
	select {
	case x := <-answer:
		return responseOf(x)
	case <-ctx.Done():
		return nil, &Error{Code: 11, GRPC: 4, HTTP: 504, Msg: "time out"}
	case <-c.ended:
		return nil, ErrEnded
	}
}
