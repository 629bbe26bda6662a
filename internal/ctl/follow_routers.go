package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/net/socket"
	"github.com/fingerpost/fingerpost/routetable"
)

// Another operator can put any host into a table. So a login goes only to the routers of --url and
// --router, at the address that the caller has given. Any other hop is dialled without one, and only if
// the router before it has met a router there.

// routerTimeout bounds each wait for one router, and followTimeout all of them together.
const (
	routerTimeout = 5 * time.Second
	followTimeout = 30 * time.Second
)

// liveRouter is a running router, or a cluster as one of its members shows it.
type liveRouter struct {
	url     string
	isNamed bool
	manager *manager // nil if it could not be dialled
	name    string
	nodeIDs []string // its own, and those of its cluster's members
	lists   map[string][]entity

	err        error // why it is not asked any more
	isReported bool  // the tree shows err
}

// liveRouters holds the connections of one walk.
type liveRouters struct {
	named   []*liveRouter // the first is that of --url
	unnamed []*liveRouter
	ca      string
}

// openRouters dials the routers that the caller has named. Only the first one has to answer.
func (r *run) openRouters(ctx context.Context, urls []string) (*liveRouters, error) {
	first, err := r.endpoint(ctx)
	if err != nil {
		return nil, err
	}
	endpoints := []endpoint{first}
	for _, text := range urls {
		at, err := parseEndpointOf("--router", text, r.tls)
		if err != nil {
			return nil, err
		}
		if !at.hasUser || (at.user == first.user && at.password == "") {
			at.hasUser = first.hasUser
			at.user = first.user
			at.password = first.password
		}
		at.allowsInsecurePlain = r.allowsInsecurePlain
		endpoints = append(endpoints, at)
	}
	x := &liveRouters{ca: r.tls.ca}
	var dials sync.WaitGroup
	for _, at := range endpoints {
		router := &liveRouter{url: at.addr, isNamed: true}
		x.named = append(x.named, router)
		dials.Go(func() { router.open(ctx, at) })
	}
	dials.Wait()
	if err := x.named[0].err; err != nil {
		x.close()
		return nil, err
	}
	return x, nil
}

func (x *liveRouters) close() {
	var closes sync.WaitGroup
	for _, router := range slices.Concat(x.named, x.unnamed) {
		if router.manager != nil {
			closes.Go(router.manager.close)
		}
	}
	closes.Wait()
}

func (r *liveRouter) open(ctx context.Context, at endpoint) {
	r.lists = map[string][]entity{}
	r.err = r.ask(ctx, func(ctx context.Context) (err error) {
		r.manager, err = openManager(ctx, at)
		return err
	})
	for _, self := range r.list(ctx, "router") {
		r.name = self.text("name")
	}
	if r.err == nil {
		r.nodeIDs = []string{fmt.Sprint(r.manager.conn.Properties()[nodeIDProperty])}
	}
	for _, member := range r.list(ctx, "member") {
		r.nodeIDs = append(r.nodeIDs, member.text("nodeId"))
	}
}

// ask calls the router within routerTimeout. A router that has not answered once is not asked again.
func (r *liveRouter) ask(ctx context.Context, call func(context.Context) error) error {
	if r.err != nil {
		return r.err
	}
	bounded, cancel := context.WithTimeout(ctx, routerTimeout)
	defer cancel()
	err := call(bounded)
	switch {
	case err == nil:
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		r.err = becauseOf(fmt.Errorf("other routers have used up the %v for the whole way", followTimeout), err)
	case errors.Is(bounded.Err(), context.DeadlineExceeded):
		r.err = becauseOf(fmt.Errorf("no answer within %v", routerTimeout), unreachable("%s: no answer within %v", r.url, routerTimeout))
	}
	return cmp.Or(r.err, err)
}

// list returns the router's entities of a type. It returns none if the router has no such type.
func (r *liveRouter) list(ctx context.Context, kind string) []entity {
	if _, isAsked := r.lists[kind]; !isAsked {
		var list []entity
		r.ask(ctx, func(ctx context.Context) (err error) {
			list, err = queryEntities(ctx, r.manager, kind)
			return err
		})
		r.lists[kind] = list
	}
	return r.lists[kind]
}

// find returns the first entity of a type whose attribute has a value, or nil.
func (r *liveRouter) find(ctx context.Context, kind, attribute, value string) entity {
	for _, e := range r.list(ctx, kind) {
		if e.text(attribute) == value {
			return e
		}
	}
	return nil
}

// withID returns the dialled router that has a node id, or nil. One with a login comes first.
func (x *liveRouters) withID(id string) *liveRouter {
	for _, router := range slices.Concat(x.named, x.unnamed) {
		if id != "" && slices.Contains(router.nodeIDs, id) {
			return router
		}
	}
	return nil
}

// hopEnd is what lies behind a hop.
type hopEnd struct {
	router         *liveRouter // nil if the way is not followed
	source         entity      // the router's source, if that is the hop
	receiver       string      // what is attached at a link: hop
	stop           string      // why a way that may go on is not followed
	isRouterMissed bool        // the way goes on, at a router that cannot be asked
}

func (x *liveRouters) findEnd(ctx context.Context, from *liveRouter, hop string) hopEnd {
	h, err := routetable.ParseHop(hop)
	switch {
	case err != nil:
		return hopEnd{}
	case h.Scheme == "link":
		return x.findReceiver(ctx, from, h)
	case h.Host == "":
		return hopEnd{}
	}
	address := h.Scheme + "://" + hostOf(hop)
	seen := from.find(ctx, "hop", "name", survey.HopName(h))
	id := seen.text("nodeId")
	router := cmp.Or(x.withID(id), x.namedAt(address, id))
	switch {
	case router != nil:
	case id != "":
		router = x.dialWithoutLogin(ctx, address)
	case wasConnected(seen):
		return hopEnd{} // It is a broker or a service.
	default:
		return hopEnd{stop: fmt.Sprintf("%s has not been connected there lately: if it is a router, give --router %s", from.name, address)}
	}
	switch {
	case router.err != nil:
		return hopEnd{stop: router.describeStop(router.err), isRouterMissed: true}
	case !router.isNamed && !slices.Contains(router.nodeIDs, id):
		return hopEnd{stop: "from here, that address is another router: give --router with an address that works from here", isRouterMissed: true}
	}
	return hopEnd{router: x.withID(router.nodeIDs[0])}
}

func wasConnected(hop entity) bool {
	return hop.text("state") == "connected" || hop.count("copies") > 0
}

// namedAt returns the named router with an address, or nil. id is that of the hop, if it is known. The
// address of --url is often a loopback one, which means another router in a far table.
func (x *liveRouters) namedAt(address, id string) *liveRouter {
	for i, router := range x.named {
		if strings.EqualFold(router.url, address) && (i > 0 || id == "") {
			return router
		}
	}
	return nil
}

func (x *liveRouters) dialWithoutLogin(ctx context.Context, address string) *liveRouter {
	if i := slices.IndexFunc(x.unnamed, func(r *liveRouter) bool { return r.url == address }); i >= 0 {
		return x.unnamed[i]
	}
	router := &liveRouter{url: address}
	x.unnamed = append(x.unnamed, router)
	at, err := parseEndpoint(address, tlsFiles{ca: x.ca})
	router.err = err
	router.open(ctx, at)
	return router
}

// findReceiver describes an attached receiver. It may be the source of a router that only dials out.
func (x *liveRouters) findReceiver(ctx context.Context, from *liveRouter, h *routetable.Hop) hopEnd {
	if escaped, _, isRemote := strings.Cut(h.Name, "/"); isRemote {
		member, _ := url.QueryUnescape(escaped)
		return hopEnd{receiver: "receivers at the member " + member}
	}
	link := from.find(ctx, "link", "origin", h.Text)
	if link == nil {
		return hopEnd{receiver: "a receiver"}
	}
	name := link.text("container")
	id := from.find(ctx, "connection", "name", link.text("connection")).text("nodeId")
	if id == "" {
		return hopEnd{receiver: strings.TrimSpace("the receiver " + name)}
	}
	end := hopEnd{receiver: "a source of the router " + name}
	router := x.withID(id)
	if router == nil {
		end.stop = name + " has dialled in, so its address is unknown: give --router with its URL"
		end.isRouterMissed = true
		return end
	}
	for _, source := range router.list(ctx, "source") {
		if strings.HasPrefix(link.text("name"), name+"/source/"+source.text("name")+"/") {
			end.router = router
			end.source = source
		}
	}
	return end
}

// describeStop says why the router cannot be asked, and what to give.
func (r *liveRouter) describeStop(err error) string {
	r.isReported = true
	switch why := r.url + ": " + whyNotAsked(err); {
	case r.isNamed:
		return why
	case needsLogin(err):
		return r.url + " needs a login: to send it yours, give --router " + r.url
	default:
		return why + ": if it needs another address or a certificate, give --router URL"
	}
}

func needsLogin(err error) bool {
	refusal, isRefused := errors.AsType[*amqp.Error](err)
	return errors.Is(err, engine.ErrNoMechanism) || errors.Is(err, engine.ErrAuthentication) ||
		hasStatus(err, admin.StatusUnauthorized) || hasStatus(err, admin.StatusForbidden) ||
		(isRefused && (refusal.Condition == amqp.ErrCondUnauthorizedAccess || refusal.Condition == amqp.ErrCondNotAllowed))
}

// whyNotAsked returns the cause of an error, without the advice about --url.
func whyNotAsked(err error) string {
	refusal, isRefused := errors.AsType[*amqp.Error](err)
	_, isOfDNS := errors.AsType[*net.DNSError](err)
	switch {
	case isRefused:
		return describe(refusal)
	case isOfDNS:
		return "no such host"
	case errors.Is(err, socket.ErrRefused):
		return "connection refused"
	case errors.Is(err, engine.ErrNoMechanism):
		return "it needs a login: give --user and --password-file, or --cert and --key"
	}
	return cmp.Or(errors.Unwrap(err), err).Error()
}
