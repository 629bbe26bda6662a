package forwarder

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/fingerpost/fingerpost/forwarder/internal/cause"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/routetable"
)

// NewNode starts a node that routes by table. [Node.Listen] accepts clients, and [Node.Stop] ends
// the node. NewNode returns an error if an option is out of range, or if another node is running on
// the table.
//
// The caller still owns the table. Its edits take effect at once, and Stop leaves it open. The node
// adds a route for each attached receiver, so a table can serve only one running node at a time.
// Clients on loopback may edit the table at $management, as routectl does, unless [Options.Access]
// says otherwise.
func NewNode(table *routetable.Table, o Options) (*Node, error) {
	if table == nil {
		return nil, errors.New("new node: the table is nil: make one with routetable.New")
	}
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("new node: %w", err)
	}
	release, ok := table.Claim()
	if !ok {
		return nil, errors.New("new node: another node is running on this table: stop it, or make another table")
	}
	o = o.withDefaults()
	var n *Node // no request reaches the core before the node listens
	core := admin.New(table, admin.Options{
		Name: o.Name, NodeID: o.ID, Version: o.Version,
		Counters:    func() map[string]uint64 { return n.Counters() },
		Choose:      func(x *routetable.Explanation) { n.Choose(x) },
		RowCounters: func(r *routetable.Route) RowCounters { return n.RowCounters(r) },
	})
	n = New(core, o)
	n.embedding = &embedding{node: n}
	n.releaseTable = sync.OnceFunc(release)
	n.running.Go(func() {
		<-n.ctx.Done()
		core.Close()
	})
	return n, n.SetSources(nil) // This starts the sources that the table stores.
}

// validate returns an error that names every option that is out of range. The ranges are the same
// as in the router's configuration file.
func (o Options) validate() error {
	var faults []error
	check := func(ok bool, name string, value any, want string) {
		if !ok {
			faults = append(faults, fmt.Errorf("option %s is %v: it must be %s", name, value, want))
		}
	}
	count := func(name string, value, most int) {
		check(value >= 0 && value <= most, name, value, fmt.Sprint("0 to ", most))
	}
	count("LinkCredit", o.LinkCredit, 1<<24)
	count("SoftQueue", o.SoftQueue, 1<<24)
	count("HardQueue", o.HardQueue, 1<<24)
	count("Access.Limits.Connections", o.Access.Limits.Connections, 1<<24)
	count("Access.Limits.ConnectionsPerHost", o.Access.Limits.ConnectionsPerHost, 1<<24)
	count("Access.Limits.Sessions", o.Access.Limits.Sessions, 1<<16)
	count("Access.Limits.Links", o.Access.Limits.Links, 1<<24)

	const positive = "positive, or 0 for the default"
	check(o.LinkBytes >= 0, "LinkBytes", o.LinkBytes, positive)
	check(o.SoftQueueBytes >= 0, "SoftQueueBytes", o.SoftQueueBytes, positive)
	check(o.HardQueueBytes >= 0, "HardQueueBytes", o.HardQueueBytes, positive)
	check(o.DeliveryTimeout >= 0, "DeliveryTimeout", o.DeliveryTimeout, positive)
	check(o.FanOutTimeout >= 0, "FanOutTimeout", o.FanOutTimeout, positive)
	check(o.StalledAfter >= 0, "StalledAfter", o.StalledAfter, positive)
	check(o.ReturnEvery >= 0, "ReturnEvery", o.ReturnEvery, positive)
	check(o.IdleLink >= 0, "IdleLink", o.IdleLink, positive)
	check(o.MaxFrame == 0 || (o.MaxFrame >= 512 && o.MaxFrame <= 16<<20), "MaxFrame", o.MaxFrame, "512 bytes to 16 MiB")
	check(o.Memory == 0 || o.Memory >= memory.MinLimit, "Memory", o.Memory, "at least 16 MiB")
	check(o.Access.AnonymousRole <= RoleAdmin, "Access.AnonymousRole", o.Access.AnonymousRole, "RoleNone to RoleAdmin")
	const usable = "a usable value, or left out"
	check(!isTypedNil(o.Access.Users), "Access.Users", "a typed nil", usable)
	check(!isTypedNil(o.Access.Tokens), "Access.Tokens", "a typed nil", usable)
	check(!isTypedNil(o.Network), "Network", "a typed nil", usable)
	for key, settings := range o.Hops.By {
		name := fmt.Sprintf("Hops.By[%q]", routetable.MaskUserinfo(key))
		hop, err := routetable.ParseHop(key)
		check(err == nil && HopKey(hop) == key, name, "for no hop", "keyed as in amqp://host:5672, by HopKey")
		if settings != nil {
			check(!isTypedNil(settings.Tokens), name+".Tokens", "a typed nil", usable)
			check(!slices.Contains(settings.Failover, nil), name+".Failover", "a list with nil", "a list of addresses")
		}
	}
	if err := routetable.CheckDeadLetter(o.DeadLetter); err != nil {
		faults = append(faults, fmt.Errorf("option DeadLetter: %w", err))
	}
	if o.ID != "" {
		id, _ := hex.DecodeString(o.ID)
		ok := len(o.ID) == 16 && len(id) == 8 && o.ID == strings.ToLower(o.ID)
		check(ok, "ID", fmt.Sprintf("%q", o.ID), "16 lower-case hexadecimal digits, as NewID makes them")
	}
	if len(faults) == 0 {
		o = o.withDefaults()
		check(o.SoftQueue <= o.HardQueue, "SoftQueue", o.SoftQueue, fmt.Sprint("at most HardQueue, ", o.HardQueue))
		check(o.SoftQueueBytes <= o.HardQueueBytes, "SoftQueueBytes", o.SoftQueueBytes, fmt.Sprint("at most HardQueueBytes, ", o.HardQueueBytes))
	}
	return errors.Join(faults...)
}

// embedding does for a node of NewNode what the router does around its own node: the router checks
// its configuration, and stops its adapters first. The methods may be called on nil, which is what
// other nodes have.
type embedding struct {
	node      *Node
	atOutlets atomic.Int64 // copies that the program's outlets have taken and not settled

	hasDefaultSASL atomic.Bool // a listener offers ANONYMOUS, although the program has not named it
	hasWarned      atomic.Bool
}

// countOwn returns how many of the copies are for outlets of the program.
func (e *embedding) countOwn(copies []*Copy) (count int64) {
	if e == nil {
		return 0
	}
	for _, c := range copies {
		if hop := c.Hop(); c.queue == nil && hop != nil && e.node.schemes[hop.Scheme] != nil {
			count++
		}
	}
	return count
}

// deliverToOutlet calls Deliver. An outlet of an embedding program may keep its slice and the payloads.
func deliverToOutlet(o Outlet, copies []*Copy) (taken int, err error) {
	e := copies[0].delivery.conn.node.embedding
	own := e.countOwn(copies)
	if own == 0 {
		return o.Deliver(copies)
	}
	for _, c := range copies {
		c.Keep()
	}
	e.atOutlets.Add(own)
	taken, err = o.Deliver(slices.Clone(copies))
	e.atOutlets.Add(-e.countOwn(copies[taken:]))
	return taken, err
}

// settleFromOutlet settles copies that an outlet has ended.
func settleFromOutlet(copies []*Copy) {
	n := copies[0].delivery.conn.node
	own := n.embedding.countOwn(copies)
	n.settle(copies)
	if own > 0 {
		n.embedding.atOutlets.Add(-own)
	}
}

func (e *embedding) inFlight() int {
	if e == nil {
		return 0
	}
	return int(e.atOutlets.Load())
}

// releaseIfStopped ends the queued copies, since their inlets would wait for ever. Durable ones
// stay in the outbox. The caller holds no lock.
func (e *embedding) releaseIfStopped() {
	if e == nil || e.node.ctx.Err() == nil {
		return
	}
	var ended []*Copy
	for _, q := range e.node.busyQueues() {
		q.mu.Lock()
		ended = q.removeIf(ended, func(c *Copy) bool {
			x := c.delivery.extras()
			isAwaited := !c.delivery.Settled && x.durable == (durableRole{})
			if isAwaited {
				c.end(cause.Withdrawn, nil)
			}
			return isAwaited
		})
		q.unlock()
	}
	if len(ended) > 0 {
		e.node.settle(ended)
		e.releaseIfStopped() // Their dead letters may be queued now.
	}
}

func (e *embedding) noteListener(o *ListenOptions) {
	if e != nil && len(o.SASL) == 0 {
		e.hasDefaultSASL.Store(true)
		e.warnOfAnonymous()
	}
}

// warnOfAnonymous logs once that the node's users do not keep strangers out.
func (e *embedding) warnOfAnonymous() {
	if e == nil || !e.hasDefaultSASL.Load() || !e.node.access.Load().hasLogins() {
		return
	}
	if e.hasWarned.CompareAndSwap(false, true) {
		e.node.log.Warn("the node has users or tokens, but a listener also lets clients in as ANONYMOUS: " +
			"set ListenOptions.SASL, and list ANONYMOUS only where you want that")
	}
}

// The node compares outlets and token verifiers, which panics for a function, or for a struct with a
// slice. Such a value is therefore put behind a pointer.

// isTypedNil reports whether an interface holds a nil pointer or a nil function.
func isTypedNil(x any) bool {
	v := reflect.ValueOf(x)
	return (v.Kind() == reflect.Pointer || v.Kind() == reflect.Func) && v.IsNil()
}

type boxedOutlet struct {
	Outlet
	hopKey string
}

func (b *boxedOutlet) IsAsked() bool { return prefersFirst(b.Outlet) }

// comparableOutlet returns a scheme's outlet in a form that can be a map key. If it needs a box, and
// a planned outlet is one for the same hop, it returns that. The hop then gets one copy.
func comparableOutlet(o Outlet, hop *routetable.Hop, planned map[Outlet]*planTarget) Outlet {
	if o == nil || isTypedNil(o) {
		return nil
	}
	if reflect.ValueOf(o).Comparable() {
		return o
	}
	for other := range planned {
		if box, ok := other.(*boxedOutlet); ok && box.hopKey == hop.Key {
			return box
		}
	}
	return &boxedOutlet{o, hop.Key}
}

// checkedTokens refuses a token for which the verifier returns neither an account nor an error.
type checkedTokens struct{ verifier Tokens }

func (t checkedTokens) Verify(ctx context.Context, token string) (*Account, error) {
	account, err := t.verifier.Verify(ctx, token)
	if account == nil && err == nil {
		return nil, errors.New("the token has no account")
	}
	return account, err
}

func comparableTokens(t Tokens) Tokens {
	switch {
	case t == nil:
		return nil
	case reflect.ValueOf(t).Comparable():
		return checkedTokens{t}
	}
	return &checkedTokens{t}
}
