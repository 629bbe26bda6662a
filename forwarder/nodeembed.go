package forwarder

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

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
