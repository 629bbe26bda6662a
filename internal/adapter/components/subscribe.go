package components

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
	"github.com/fingerpost/fingerpost/routetable"
)

// maxMessage returns the size limit of a stream's messages in both directions, in bytes.
func (b *Broker) maxMessage() int { return b.options.MaxEvent + b.options.MaxEvent/2 }

// Reasons for which a stream ends.
var (
	// errUnauthorized is all that a refused component is told. The log has the cause.
	errUnauthorized = &statusError{codes.PermissionDenied, "component unauthorized"}

	errForged   = errors.New("an event whose source or context is not the stream's own")
	errNoEvent  = errors.New("the message is not a valid event, or has strings that are not UTF-8")
	errReplaced = errors.New("replaced by another stream")
)

// handleSubscribe serves a component's stream, and returns the status with which it ends. It starts
// the stream's reader and writer in loops.
func (b *Broker) handleSubscribe(g *grpcStream, loops *sync.WaitGroup) error {
	s := newStream(b)
	s.remote = g.remote
	s.secure = g.tls != nil
	defer s.closeMeter()
	if err := b.admit(g, s, loops); err != nil {
		b.count.refused.Add(1)
		b.warn(s.id.Group()+err.Error(), "component refused", "component", s.id.Group(), "remote", s.remote, "error", err)
		return errUnauthorized
	}
	b.count.connects.Add(1)
	if old := b.streams.put(s); old != nil {
		old.end(errReplaced)
	}
	defer b.leave(s)
	if err := b.join(s); err != nil {
		b.log.Error("failed to register a component", "component", s.key, "error", err)
		s.end(err)
		s.releaseQueue()
		b.failPending(s)
		return s.endStatus()
	}
	b.log.Info("component connected", "component", s.key, "remote", s.remote)
	defer context.AfterFunc(b.ctx, func() { s.end(errShutdown) })()

	// The answer to the registration is sent before the reader can see the end of the input, so that
	// a tool which registers and half-closes receives it.
	answered := make(chan struct{})
	loops.Go(func() { s.writeLoop(g, answered) })
	loops.Go(func() { <-answered; s.end(s.readLoop(g)) })
	<-s.ended

	s.guess()
	b.log.Info("component disconnected", "component", s.key, "reason", s.reason)
	status := s.endStatus()
	if e, ok := status.(*statusError); ok && (e == errUnauthorized || e.code == codes.ResourceExhausted) {
		b.warn(s.id.Group()+s.reason.Error(), "component disconnected by the router",
			"component", s.key, "remote", s.remote, "error", s.reason)
	}
	s.releaseQueue()
	b.failPending(s) // before the component learns of the end, because its next stream may answer at once
	return status
}

// endStatus returns the gRPC status of a stream that has ended; nil is OK.
func (s *stream) endStatus() error {
	status, isStatus := errors.AsType[*statusError](s.reason)
	switch {
	case errors.Is(s.reason, errShutdown), errors.Is(s.reason, io.EOF):
		return nil
	case errors.Is(s.reason, errReplaced):
		return &statusError{codes.Aborted, "another stream has the same id"}
	case errors.Is(s.reason, errForged), errors.Is(s.reason, errNoEvent):
		return errUnauthorized
	case isStatus:
		return status
	}
	return &statusError{codes.Unavailable, "broker unavailable"}
}

// admissionTimeout is how long a component has to log in and register.
const admissionTimeout = 15 * time.Second

// admit authorizes the component, reads its registration and queues the answer. Nothing is read
// before the login has passed, so an unknown peer can send no more than the stream's window.
func (b *Broker) admit(g *grpcStream, s *stream, loops *sync.WaitGroup) error {
	ctx, cancel := context.WithTimeout(b.ctx, admissionTimeout)
	defer cancel()
	c, err := credentialsOf(g)
	if err != nil {
		return err
	}
	s.id = c.ID
	s.key = c.ID.Key()
	s.account = c.account()
	if err := b.authorize(ctx, c); err != nil {
		admin.AuditFailedLogin(b.core, s.id.Group(), s.remote, "component broker: "+err.Error())
		return err
	}
	var first []byte
	received := make(chan error, 1)
	loops.Go(func() {
		var err error
		first, err = g.receive(nil)
		received <- err
	})
	select {
	case err = <-received:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return err
	}
	var e proto.Event
	seen, err := e.Parse(first)
	if err != nil {
		return err
	}
	def, err := b.registration(&e, &c.ID)
	if err != nil {
		return err
	}
	if b.registry.note(&c.ID, def) {
		if err := b.refresh(); err != nil {
			return err
		}
	}
	s.def = def
	s.isKit = isKit(metadata.ValueFromIncomingContext(g.ctx, "user-agent"), &e)
	env := s.chooseDialect(c.dialect, seen)
	e.ParentID = e.ID
	e.ID = proto.NewID()
	e.Category = proto.Response
	e.Content = nil
	e.ContentType = ""
	e.Target = e.Source
	e.HasTarget = true
	e.Source = b.id
	if e.TTL <= 0 { // the component waits for this answer, so it must not expire
		e.TTL = int64(admissionTimeout)
	}
	return s.put(outgoing{msg: proto.AppendMatched(nil, &e, 0, env, proto.D4), at: time.Now()})
}

// registration reads the first event of a stream.
func (b *Broker) registration(e *proto.Event, who *proto.Component) (*objects.Component, error) {
	switch {
	case e.Type != proto.TypeRegister || e.Category != proto.Request:
		return nil, errors.New("the first event is not a registration")
	case !e.HasContext || e.Context.Platform != b.now.Load().objects.Platform || !e.HasSource || e.Source != *who:
		return nil, errForged
	}
	if kind, _, err := mime.ParseMediaType(e.ContentType); err != nil || kind != "application/json" {
		return nil, fmt.Errorf("registration: content type %q", e.ContentType)
	}
	def := &objects.Component{}
	if err := json.Unmarshal(e.Content, def); err != nil {
		return nil, fmt.Errorf("registration: %w", err)
	}
	def.Hash = who.Hash
	return def, nil
}

// join adds the routes to the stream: one for its group, and one for the replica.
func (b *Broker) join(s *stream) error {
	origin := "grpc:" + s.key
	name := "comp:" + s.id.Address()
	command := admin.Renew{Withdraw: []string{origin}}
	for _, pattern := range []string{name, name + "/" + s.id.ID} {
		r := routetable.NewRoute(pattern, "grpc:"+s.key)
		r.Origin = origin
		r.Pick = routetable.PickAny
		command.Rows = append(command.Rows, r)
	}
	_, err := b.core.Do(caller, command)
	if err == nil && b.others != nil {
		b.others.join(s.id, s.def)
		s.joined = true
	}
	return err
}

// leave withdraws the stream's routes, unless another stream has replaced it.
func (b *Broker) leave(s *stream) {
	if s.joined {
		b.others.leave(s.id)
	}
	if !b.streams.remove(s) {
		return
	}
	if _, err := b.core.Do(caller, admin.Withdraw{Origin: "grpc:" + s.key}); err != nil {
		b.log.Error("failed to remove the routes of a component", "component", s.key, "error", err)
	}
}

// credentialsOf reads a stream's metadata and client certificate.
func credentialsOf(g *grpcStream) (*Credentials, error) {
	c := &Credentials{}
	for _, k := range []struct {
		name   string
		to     *string
		needed bool
	}{
		{"id", &c.ID.ID, true}, {"hash", &c.ID.Hash, true}, {"component", &c.ID.Name, true},
		{"type", &c.ID.Type, true}, {"platform", &c.Platform, true},
		{"token", &c.Token, false}, {"app", &c.ID.App, false}, {"pod", &c.Pod, false},
	} {
		values := metadata.ValueFromIncomingContext(g.ctx, k.name)
		if len(values) > 1 {
			return c, fmt.Errorf("metadata %s: given twice", k.name)
		}
		if len(values) == 1 {
			*k.to = values[0]
		}
		if k.needed && *k.to == "" {
			return c, fmt.Errorf("metadata %s: missing", k.name)
		}
	}
	if !proto.IsPlain(c.ID.ID) { // the id becomes part of routes
		return c, errors.New("metadata id: write letters, digits, \"-\", \"_\" and \".\", at most 128")
	}
	c.ID.Name = objects.CleanName(c.ID.Name)
	c.ID.App = objects.CleanName(c.ID.App)
	if t := g.tls; t != nil && len(t.VerifiedChains) > 0 {
		c.Certificate = t.VerifiedChains[0][0]
	}
	return c, nil
}
