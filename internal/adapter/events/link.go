package events

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/jsonscan"
	"github.com/fingerpost/fingerpost/internal/net/backoff"
	"github.com/fingerpost/fingerpost/internal/net/websocket"
	"github.com/fingerpost/fingerpost/routetable"
)

// Routers link to each other with edri.v1 at /router/link. Each router sends its demands, which are
// the types that it and the routers behind it want, and its markers, which say which events it has
// seen. It is then sent the events of those types that may cross between routers. A link's demands
// become routes of the form event:req/TYPE → event-conn:@ROUTER.

// linkPart is the extra state of a connection to another router.
type linkPart struct {
	// Set by joinLink, and not changed afterwards.
	router string // the other router's id

	// Guarded by Router.mu.
	demands demands
	offers  []offer                // the offers of that router and of the routers behind it
	paths   map[string][]string    // the path to each such router, starting at the linked one
	markers map[string][][2]uint64 // the events that the router had seen when the link opened
	// mail is the other router's mailboxes.lastSeq when the link opened. It is nil unless that
	// router is a cluster member.
	mail    map[string]uint64
	marked  bool   // the router's markers have arrived, so it is sent events
	told    []byte // the last demands frame sent on the link
	linked  bool   // the connection is in Router.conns
	read    uint32 // the number of the socket read that was waiting at the last sweep
	dialled bool

	configured *configuredLink // nil unless Dial has made the connection

	// isMember is set if the link leads to another cluster member. It is set before the link is
	// served.
	isMember bool
}

// demands is what the routers behind a link ask of this one.
type demands struct {
	wanted routersByType // the routers that want each type
	full   routersByType // the routers whose outbox is full for each type
}

// routersByType maps types to the ids of routers, for requests and for responses.
type routersByType [directions]map[string][]string

// merge adds the routers of other that keep accepts.
func (m routersByType) merge(other routersByType, keep func(id string) bool) {
	for dir := range other {
		for t, ids := range other[dir] {
			for _, id := range ids {
				if !slices.Contains(m[dir][t], id) && keep(id) {
					m[dir][t] = append(m[dir][t], id)
					slices.Sort(m[dir][t])
				}
			}
		}
	}
}

const directions = 2

// Link identifies a router to dial.
type Link struct {
	URL   string // ws://HOST:PORT/router/link
	Token string
}

const (
	maxLinkTypes = 20_000 // limit on the types that a link may demand, in each direction
	maxOrigins   = 10_000 // limit on the origins whose events are tracked
	linkPrefix   = "@"    // prefix of a link's key; no component's key has it
	redialMost   = 5 * time.Second
)

// LeastLinkWindow is the shortest replay window with which a link that breaks and is redialled
// loses no events.
const LeastLinkWindow = 2 * redialMost

// ServeLink serves a link from another router in a new goroutine, until it disconnects. already
// holds bytes that were read from nc before.
func (r *Router) ServeLink(nc net.Conn, already []byte, account *Account) {
	c := r.newConn(account, nc.RemoteAddr())
	c.link = &linkPart{}
	c.ws = websocket.New(nc, already, false, c.linkOptions())
	if !r.enter(c) {
		c.ws.End(closeGoingAway, "the router is shutting down")
		return
	}
	go func() {
		defer r.exit(c)
		c.serveLink()
	}()
}

func (c *conn) linkOptions() websocket.Options {
	return websocket.Options{
		MaxMessage: 16 << 20,
		PingEvery:  pingEvery,
		Mutex:      &c.mu,
		Line:       &c.out,
		Release:    c.release,
		Memory:     c.router.options.Memory,
	}
}

// Dial maintains a link to another router until this router closes.
func (r *Router) Dial(link Link) {
	if !r.start() {
		return
	}
	l := &configuredLink{Link: link}
	r.mu.Lock()
	r.configured = append(r.configured, l)
	r.mu.Unlock()
	go func() {
		defer r.running.Done()
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		go func() {
			select {
			case <-r.stop:
				cancel()
			case <-ctx.Done():
			}
		}()
		retry := backoff.Backoff{First: 100 * time.Millisecond, Max: redialMost}
		for ctx.Err() == nil {
			linked, err := r.dial(ctx, l)
			r.mu.Lock()
			l.failure = err
			r.mu.Unlock()
			if r.options.InCluster && errors.Is(err, errSelf) { // The members share one configuration.
				r.log.Info("a link to this member itself is ignored", "url", l.shownURL())
				return
			}
			if linked {
				retry.Reset()
			}
			retry.Wait(ctx)
		}
	}()
}

// dial makes one connection and serves it until it ends. It reports whether the link was
// established.
func (r *Router) dial(ctx context.Context, l *configuredLink) (linked bool, err error) {
	c := r.newConn(&Account{}, nil)
	c.link = &linkPart{dialled: true, configured: l}
	c.remote = l.shownURL()
	o := websocket.DialOptions{Conn: c.linkOptions()}
	if l.Token != "" {
		o.Header = http.Header{"Authorization": {"Bearer " + l.Token}}
	}
	dialing, cancel := context.WithTimeout(ctx, helloWait)
	defer cancel()
	if c.ws, err = r.dialer(dialing, l.URL, o); err != nil {
		websocket.HideEcho(err, l.URL)
		r.log.Info("linked router unreachable", "url", l.shownURL(), "error", err)
		return false, err
	}
	if !r.enter(c) {
		c.ws.End(closeGoingAway, "the router is shutting down")
		return false, errStopping
	}
	defer r.exit(c)
	err = c.serveLink()
	return c.link.linked, err
}

var errSelf = &websocket.CloseError{Code: websocket.BadPolicy, Text: "a router cannot link to itself"}

// serveLink returns why the connection has ended.
func (c *conn) serveLink() error {
	c.sayLink()
	c.dirty.flush()
	late := time.AfterFunc(helloWait, func() {
		c.router.mu.Lock()
		defer c.router.mu.Unlock()
		if !c.link.linked {
			c.ws.Abort(errNoHello)
		}
	})
	err := c.readLink()
	late.Stop()
	if c.link.linked { // written by this goroutine
		c.unlink(err)
	}
	close(c.left)
	code := 0
	text := ""
	if ce, ok := errors.AsType[*websocket.CloseError](err); ok {
		code = ce.Code
		text = ce.Text
	}
	c.ws.End(code, text)
	return err
}

func (c *conn) sayLink() {
	c.say(&c.dirty, func(b []byte) []byte {
		return append(appendText(append(b, `{"op":"link","protocol":1,"router":`...), c.router.options.ID), '}')
	})
}

// readLink handles the other router's frames until it disconnects.
func (c *conn) readLink() error {
	for {
		m, more, err := c.ws.Next()
		if err != nil {
			return err
		}
		if err := c.parse(m); err != nil {
			c.refuse(&c.dirty, nil, "bad_request", err.Error())
		} else if err := c.handleLink(m.Data); err != nil {
			c.refuse(&c.dirty, c.frame.ref, "bad_request", firstLine(err))
		}
		if !more {
			c.drained()
		}
	}
}

func (c *conn) handleLink(text []byte) (err error) {
	op, _ := jsonscan.Text(c.frame.op)
	if !c.link.linked && string(op) != "link" && string(op) != "error" {
		return errors.New("the first frame must be link")
	}
	var path []string // nil unless the frame is a handover for this router, or its answer
	if c.link.linked && c.frame.path != nil {
		if path, err = c.followPath(text); path == nil {
			return err
		}
	}
	switch string(op) {
	case "link":
		return c.joinLink()
	case "demands":
		return c.handleDemands()
	case "markers":
		return c.handleMarkers()
	case "event":
		return c.handleLinkEvent(path)
	case "types":
		return c.handleMemberTypes()
	case "mailbox":
		return c.handleMailbox(text)
	case "taken":
		return c.handleTaken(path)
	case "error":
		c.log.Warn("linked router refused a frame", "code", word(c.frame.code), "message", word(c.frame.message))
		return nil
	}
	c.refuse(&c.dirty, c.frame.ref, "unknown_op", "unknown op")
	return nil
}

// joinLink registers the connection under the other router's id, and sends the demands and markers.
func (c *conn) joinLink() error {
	r := c.router
	id := word(c.frame.router)
	switch {
	case c.link.linked:
		return errors.New("duplicate link frame")
	case id == "" || len(id) > maxNameBytes:
		return errors.New("router: expected an id of 1 to 128 bytes")
	case id == r.options.ID:
		c.ws.Abort(errSelf)
		return nil
	case c.frame.protocol != nil && string(c.frame.protocol) != "1":
		return errors.New("protocol: only version 1 is supported")
	}
	if l := c.link.configured; l != nil {
		r.mu.Lock()
		l.router = id
		r.mu.Unlock()
	}
	if !c.claim(id, linkPrefix+keyOf(id), "router") {
		c.ws.Abort(&websocket.CloseError{Code: websocket.BadPolicy, Text: "the routers are already linked"})
		return nil
	}
	defer r.mu.Unlock()
	c.link.router = id
	r.links.Add(1)
	c.link.linked = true
	c.log.Info("router link established", "remote", c.remote)
	if r.options.Window < LeastLinkWindow {
		c.log.Warn("the replay window is shorter than a link's reconnect time: events may be lost",
			"window", r.options.Window, "least", LeastLinkWindow)
	}
	r.tellDemands(c, &c.dirty)
	c.tellMarkers()
	return nil
}

// tellMarkers sends the sequence numbers of the events seen, by origin. The caller holds Router.mu.
func (c *conn) tellMarkers() {
	all := map[string][][2]uint64{}
	for i, s := range c.router.seen {
		if s != nil && len(s.ranges) > 0 {
			all[c.router.origins[i]] = s.pairs()
		}
	}
	// This router can lack only its own events from an earlier run.
	if self := c.router.options.ID; c.isMember() {
		all[self] = append(all[self], [2]uint64{c.router.firstSeq + 1, math.MaxUint64})
	}
	b, _ := json.Marshal(all)
	if c.isMember() {
		mail, _ := json.Marshal(c.router.mail.lastSeq)
		b = append(append(b, `,"mail":`...), mail...)
	}
	c.say(&c.dirty, func(out []byte) []byte {
		return append(append(append(out, `{"op":"markers","markers":`...), b...), '}')
	})
}

// unlink cleans up after a link has ended, and removes its routes at once.
func (c *conn) unlink(why error) {
	r := c.router
	c.mu.Lock()
	c.over = true
	c.mu.Unlock()
	r.mu.Lock()
	if closed, ok := errors.AsType[*websocket.CloseError](why); ok && closed.Remote {
		r.noteHeard(c, r.now())
	}
	c.yield()
	r.links.Add(-1)
	r.updateMemberLinks()
	r.updateTakers(&c.dirty)
	r.mu.Unlock()
	c.dirty.flush()
	c.log.Warn("router link lost", "reason", words(why))
	r.wanted()
}

// wanted schedules an update of the demands sent on all links. It is safe to call under any lock.
func (r *Router) wanted() {
	select {
	case r.demands <- struct{}{}:
	default:
	}
}

// tellAllDemands sends the current demands on every link where they have changed.
func (r *Router) tellAllDemands() {
	var d dirty
	r.mu.Lock()
	r.updateFullAhead()
	for _, c := range r.conns {
		if c.link != nil {
			r.tellDemands(c, &d)
		}
	}
	r.mu.Unlock()
	d.flush()
}

// tellDemands sends a link the demands of this router and of the routers behind its other links.
// The caller holds r.mu.
func (r *Router) tellDemands(to *conn, d *dirty) {
	wanted := routersByType{{}, {}}
	full := routersByType{{}, {}}
	paths := map[string][]string{}
	s := r.table.Snapshot()
	for t := range r.shareable {
		for dir := range directions {
			if r.isWanted(s, addressOf(t, dir == 1)) {
				wanted[dir][t] = []string{r.options.ID}
			}
		}
	}
	for key := range r.full {
		full[direction(key.response)][key.typ] = []string{r.options.ID}
	}
	for _, c := range r.conns {
		// A link has no routes until its markers arrive, so events for it would be refused.
		if c.link == nil || c == to || !c.link.marked {
			continue
		}
		keep := func(id string) bool {
			path := c.link.paths[id]
			if id == to.link.router || slices.Contains(path, to.link.router) {
				return false // Never send a router a demand that came through it.
			}
			if old := paths[id]; old == nil || len(path)+1 < len(old) {
				paths[id] = append([]string{r.options.ID}, path...)
			}
			return true
		}
		wanted.merge(c.sharedDemands(), keep)
		full.merge(c.link.demands.full, keep)
	}
	offers := r.offersFor(to, wanted)
	if to.isMember() {
		r.addSubscribed(wanted)
	}
	b, err := json.Marshal(struct {
		Op        string              `json:"op"`
		Requests  map[string][]string `json:"requests"`
		Responses map[string][]string `json:"responses"`
		Paths     map[string][]string `json:"paths,omitempty"`

		FullRequests  map[string][]string `json:"full_requests,omitempty"`
		FullResponses map[string][]string `json:"full_responses,omitempty"`

		Offers []offer `json:"offers"`
	}{"demands", wanted[0], wanted[1], paths, full[0], full[1], offers})
	if err != nil || bytes.Equal(b, to.link.told) {
		return
	}
	to.link.told = b
	to.say(d, func(out []byte) []byte { return append(out, b...) })
}

func isLink(h *routetable.Hop) bool {
	return h.Scheme == "event-conn" && strings.HasPrefix(h.Name, linkPrefix)
}

// handleDemands replaces all demands of the other router. A type that is no longer listed is
// withdrawn.
func (c *conn) handleDemands() error {
	r := c.router
	f := &c.frame
	paths := map[string][]string{}
	if !isNull(f.paths) && json.Unmarshal(f.paths, &paths) != nil {
		return errors.New("paths: expected a map of routers to lists of routers")
	}
	wanted, err := c.readRoutersByType(f.requests, f.responses, paths)
	if err != nil {
		return err
	}
	full, err := c.readRoutersByType(f.fullRequests, f.fullResponses, paths)
	if err != nil {
		return err
	}
	offers, err := c.readOffers()
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c.link.offers = offers
	r.updateTakers(&c.dirty) // Handovers may be older than the ring's events, so they go before its replay.
	behind := false          // a new router has appeared behind the link
	for id := range paths {
		behind = behind || (id != c.link.router && c.link.paths[id] == nil)
	}
	r.noteHeard(c, r.now())
	c.link.demands = demands{wanted, full}
	c.link.paths = paths
	if c.link.marked {
		if err := r.linkRows(c); err != nil {
			return err
		}
		r.renewDemanders(c)
		// Replay for the new router. An intermediate router that was down learns of the routers
		// behind it only after this link has opened.
		if behind && !c.isMember() {
			r.replayTo(c)
		}
	}
	r.wanted()
	return nil
}

// readRoutersByType parses the request and response members of a demands frame. A router that has
// no entry in paths gets the linked router as its path.
func (c *conn) readRoutersByType(requests, responses []byte, paths map[string][]string) (m routersByType, err error) {
	self := c.router.options.ID
	for dir, value := range [directions][]byte{requests, responses} {
		if !isNull(value) && json.Unmarshal(value, &m[dir]) != nil {
			return m, errors.New("demands: expected a map of types to lists of routers")
		}
		if len(m[dir]) > maxLinkTypes {
			return m, errors.New("demands: too many types")
		}
		for t, ids := range m[dir] {
			// A router whose path leads through this router is not behind the link.
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == self || slices.Contains(paths[id], self) })
			m[dir][t] = ids
			if len(ids) == 0 || t == "" || len(t) > maxTypeBytes {
				delete(m[dir], t)
			}
			for _, id := range ids {
				if paths[id] == nil {
					paths[id] = []string{c.link.router}
				}
			}
		}
	}
	return m, nil
}

// linkRows updates a link's routes to match its demands. The caller holds r.mu.
func (r *Router) linkRows(c *conn) error {
	have := map[string]bool{}
	var commands []admin.Command
	for _, row := range r.table.Snapshot().OfOrigin(c.origin) {
		name, _ := routetable.LiteralOf(row.Pattern)
		typ, response, _ := parseName(strings.TrimPrefix(name, "event:"))
		if _, wanted := c.link.demands.wanted[direction(response)][typ]; wanted {
			have[name] = true
			continue
		}
		commands = append(commands, admin.Unsubscribe{Origin: c.origin, Pattern: row.Pattern, Address: row.Address})
		c.subscriptions--
	}
	for dir := range directions {
		for t := range c.link.demands.wanted[dir] {
			name := addressOf(t, dir == 1)
			pattern, ok := routetable.QuotePattern(name)
			if have[name] || !ok {
				continue
			}
			commands = append(commands, admin.Subscribe{Origin: c.origin, Pattern: pattern, Address: c.address})
			c.subscriptions++
			r.unrouted.clear(t, dir == 1)
		}
	}
	var failed error
	r.core.DoAll(c.caller, commands, func(_ int, err error) { failed = errors.Join(failed, err) })
	return failed
}

// handleMarkers replays the demanded events that the other router has not seen, and then starts
// sending it live events.
func (c *conn) handleMarkers() error {
	r := c.router
	var markers map[string][][2]uint64
	if json.Unmarshal(c.frame.markers, &markers) != nil {
		return errors.New("markers: expected a map of routers to ranges of numbers")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.isMember() && json.Unmarshal(c.frame.mail, &c.link.mail) != nil {
		return errors.New("mail: expected a map of routers to numbers")
	}
	if err := r.linkRows(c); err != nil {
		return err
	}
	c.link.marked = true
	c.link.markers = markers
	r.renewDemanders(c)
	if c.isMember() {
		r.updateMemberLinks()
		c.tellShareable(slices.Collect(maps.Keys(r.shareable)), &c.dirty)
		r.replayMailTo(c)
	}
	r.replayTo(c)
	r.wanted()
	return nil
}

// replayTo sends a link the retained events that it demands and had not seen when it opened. The
// caller holds r.mu.
func (r *Router) replayTo(c *conn) { c.replayLink(r.linkViewOf(c, &r.ring)) }

// linkViewOf returns the events of a ring that a link lacks. The caller holds r.mu.
func (r *Router) linkViewOf(c *conn, of *ring) *linkView {
	v := &linkView{
		chunks:  of.chunks,
		origins: r.origins,
		self:    r.options.ID,
		client:  c.ws.Client(),
		kinds:   map[uint32]*kind{},
		seen:    map[uint32]*seen{},
	}
	v.isConfined = map[uint32]bool{}
	if n := len(v.chunks); n > 0 {
		v.end = v.chunks[n-1].used
	}
	for _, k := range of.kinds {
		if k == nil {
			continue
		}
		if _, wanted := c.link.demands.wanted[direction(k.response)][k.typ]; wanted || c.isMember() {
			v.kinds[k.id] = k
			v.isConfined[k.id] = !c.isMember() && !r.shareable[k.typ]
		}
	}
	for i, id := range r.origins {
		v.seen[uint32(i)] = seenOf(c.link.markers[id])
		v.isOfCluster = append(v.isOfCluster, r.isOfCluster(id))
		if id == c.link.router && !c.isMember() {
			v.skip = uint32(i)
		}
	}
	v.from = r.now() - r.ring.window
	v.mail = c.link.mail
	v.now = r.now
	return v
}

func (c *conn) replayLink(v *linkView) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.replayLink(v)
	c.dirty.note(c)
}

// handleLinkEvent publishes an event from another router, unless it is a duplicate. path is nil
// unless the frame is a handover.
func (c *conn) handleLinkEvent(path []string) error {
	r := c.router
	f := &c.frame
	e := &c.event
	if err := f.event(e); err != nil {
		return err
	}
	origin := word(f.origin)
	seq, err := strconv.ParseUint(string(f.seq), 10, 64)
	switch {
	case origin == "" || len(origin) > maxNameBytes || err != nil || seq == 0:
		return errors.New("origin and seq: expected the event's first router, and its sequence number there")
	case origin == r.options.ID && (!c.isMember() || seq > r.firstSeq):
		return nil // this router's own event
	case f.age != nil:
		return c.handleMail(origin, seq, e)
	}
	r.mu.Lock()
	e.isRouted = r.isRoutedElsewhere(origin)
	r.mu.Unlock()
	e.sender = c
	e.wantsAnswer = string(f.durable) == "true"
	e.retry = forwarder.RetryAll
	if c.done || (e.wantsAnswer && !c.awaitHops(e)) {
		return nil // The link is closing, and the next one replays the event.
	}
	id := eventID{origin, seq}
	if path != nil {
		defer func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.answerHandover(id, path, &c.dirty)
		}()
		if !r.needsHandover(id, e) {
			return nil
		}
	}
	c.received.Add(1)
	at := r.publishFrom(c, origin, seq, e, &c.dirty)
	if e.receipts != nil {
		r.awaitSafety(id, e.receipts)
	}
	if at < 0 {
		c.log.Debug("event from a linked router refused: its type is not shareable", "type", string(e.typ))
		c.refuse(&c.dirty, f.ref, "not_shareable", "this type is not shareable here, and has no subscriber behind this router")
	}
	return nil
}

// originOf returns the index of a router in r.origins, adding it if necessary. It returns 0 if
// there are too many origins. The caller holds r.mu.
func (r *Router) originOf(id string) uint32 {
	// Index 0 is skipped, because an earlier run of this router gets an index of its own.
	if n := slices.Index(r.origins[1:], id); n >= 0 {
		return uint32(n + 1)
	}
	if len(r.origins) >= maxOrigins {
		return 0
	}
	r.origins = append(slices.Clip(r.origins), id) // a link's replay may read the list
	r.seen = append(r.seen, &seen{})
	return uint32(len(r.origins) - 1)
}

// linkView iterates over the ring's events that another router has not seen, and encodes them for a
// link. Like view, it is read without the lock.
type linkView struct {
	chunks  []*chunk
	end     int // the end offset in the last chunk
	at      int // the read offset in the first chunk
	from    int64
	kinds   map[uint32]*kind
	seen    map[uint32]*seen
	skip    uint32 // the origin index of the other router itself
	origins []string
	self    string
	client  bool

	// isConfined holds the ids of the kinds whose events may not cross this link if they come from
	// inside the cluster.
	isConfined  map[uint32]bool
	isOfCluster []bool // indexed by origin

	// A member is also sent the events from before the window, with their age, for its mailboxes.
	mail   map[string]uint64 // see linkPart.mail
	now    func() int64
	isMail bool // The view reads the chunks of the mailboxes.
}

// lacks reports whether the other router must be sent e, which is of a kind that it demands.
func (v *linkView) lacks(e entry) bool {
	isOwn := v.skip != 0 && e.origin == v.skip
	if isOwn || (v.isConfined[e.kind] && v.isOfCluster[e.origin]) {
		return false
	}
	if e.at < v.from && (v.mail == nil || e.seq <= v.mail[v.origin(e.origin)]) {
		return false
	}
	return e.seq != 0 && !v.seen[e.origin].has(e.seq)
}

// appendFrames appends frames until there are n bytes or no events are left.
func (v *linkView) appendFrames(b []byte, n int) []byte {
	var s stamp
	for len(v.chunks) > 0 && len(b) < n {
		c := v.chunks[0]
		end := 0
		end = v.end
		if len(v.chunks) > 1 {
			end = c.used // this chunk is full, so used no longer changes
		}
		if v.at >= end {
			v.chunks = v.chunks[1:]
			v.at = 0
			continue
		}
		e := entryAt(c.data[v.at:])
		v.at += headBytes + len(e.body)
		k := v.kinds[e.kind]
		if k == nil || !v.lacks(e) {
			continue
		}
		var at int
		b, at = websocket.BeginFrame(b, v.client)
		b = appendLinkEvent(s.appendEvent(b, k.head, e.at, e.body, "", false), v.origin(e.origin), e.seq, e.isDurable)
		if e.at < v.from {
			b = append(strconv.AppendInt(append(b[:len(b)-1], `,"age":`...), v.now()-e.at, 10), '}')
		}
		b = websocket.EndFrame(b, at, true, v.client)
	}
	return b
}

func (v *linkView) origin(n uint32) string {
	if n == 0 {
		return v.self
	}
	return v.origins[n]
}

// appendLinkEvent adds the members that only links use to the frame of an event.
func appendLinkEvent(b []byte, origin string, seq uint64, isDurable bool) []byte {
	b = appendText(append(b[:len(b)-1], `,"origin":`...), origin)
	b = strconv.AppendUint(append(b, `,"seq":`...), seq, 10)
	if isDurable {
		b = append(b, `,"durable":true`...)
	}
	return append(b, '}')
}

// LinkState describes a linked router.
type LinkState struct {
	Router    string   `json:"router"`
	Remote    string   `json:"remote"`
	Dialled   bool     `json:"dialled"`  // this router dialled it
	Requests  []string `json:"requests"` // types that cross to it
	Responses []string `json:"responses"`
	Outbound  Outbound `json:"outbound"`
}

// Links returns the linked routers, sorted by id.
func (r *Router) Links() []LinkState {
	all := []LinkState{}
	r.mu.Lock()
	for _, c := range r.conns {
		if c.link != nil {
			all = append(all, LinkState{Router: c.link.router, Remote: c.remote, Dialled: c.link.dialled, Outbound: c.outbound()})
		}
	}
	r.mu.Unlock()
	s := r.table.Snapshot()
	for i := range all {
		all[i].Requests, all[i].Responses = subscriptions(s, linkPrefix+keyOf(all[i].Router))
	}
	slices.SortFunc(all, func(a, b LinkState) int { return strings.Compare(a.Router, b.Router) })
	return all
}

// Shareable returns the types that may cross to other routers, sorted.
func (r *Router) Shareable() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.shareable))
}

// Stall returns how long a send may take before it is reported as stalled.
func (r *Router) Stall() time.Duration { return r.options.Stall }

// Window returns the number and the memory of the events that are retained for replay.
func (r *Router) Window() (events, bytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ring.count, r.ring.bytes
}
