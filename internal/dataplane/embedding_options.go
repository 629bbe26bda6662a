package dataplane

import (
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp/routeby"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/routetable"
)

// The router checks its configuration file before it makes a node. A program that calls NewNode has
// no such file, so its options are checked here, and all faults are reported at once.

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
	check(o.Access.AnonymousRole <= access.RoleAdmin, "Access.AnonymousRole", o.Access.AnonymousRole, "RoleNone to RoleAdmin")
	if h := o.Access.HTTP; h != nil {
		check(routeby.IsValid(h.RouteBy), "Access.HTTP.RouteBy", fmt.Sprintf("%q", h.RouteBy),
			fmt.Sprintf("%q, %q or empty", routeby.To, routeby.Target))
	}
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

// isTypedNil reports whether an interface holds a nil pointer or a nil function.
func isTypedNil(x any) bool {
	v := reflect.ValueOf(x)
	return (v.Kind() == reflect.Pointer || v.Kind() == reflect.Func) && v.IsNil()
}
