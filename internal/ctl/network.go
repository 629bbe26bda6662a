package ctl

import (
	"cmp"
	"context"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/ctl/way"
	"github.com/fingerpost/fingerpost/internal/route/address"
	"github.com/fingerpost/fingerpost/routetable"
)

// fileRouter is a router whose table is in files.
type fileRouter struct {
	url   string // canonical; the first, if the router has several
	files []*networkFile
	table *routetable.Table
}

// networkFile is one argument FILE=URL.
type networkFile struct {
	name   string
	file   *routetable.File
	router *fileRouter
}

// network is the routers of the arguments FILE=URL.
type network struct {
	files   []*networkFile
	routers []*fileRouter
	byHost  map[string]*fileRouter
	byHop   map[string]*fileRouter // saves parsing a hop again; nil for a hop that is not a router
}

// namesNetwork reports whether the arguments have the form FILE=URL. A file's own name may contain "=".
func namesNetwork(argv []string) bool {
	if len(argv) != 1 {
		return len(argv) > 1
	}
	_, err := os.Stat(argv[0])
	return err != nil && strings.Contains(argv[0], "=")
}

// cutFileAndURLs splits an argument FILE=URL. A file's name may contain "=", and so may a URL's password.
// It returns no URLs for an argument that is a file's whole name.
func cutFileAndURLs(argument string) (name, urls string) {
	if isRegular(argument) {
		return argument, ""
	}
	head, _, _ := strings.Cut(argument, "://")
	name, _, hasURLs := strings.CutLast(head, "=")
	if !hasURLs {
		return argument, ""
	}
	return name, argument[len(name)+1:]
}

// hostOf returns the host and port of a hop, or "" if it has none.
func hostOf(hop string) string {
	h, err := routetable.ParseHop(hop)
	if err != nil || h.Host == "" {
		return ""
	}
	return net.JoinHostPort(h.Host, strconv.Itoa(int(h.Port)))
}

// openNetwork reads the arguments FILE=URL. The files of one URL are merged, as a router merges them.
func (r *run) openNetwork(verb string, argv []string) (*network, error) {
	if r.file != "" {
		return nil, usage("%s: give FILE=URL or --file, not both", verb)
	}
	n := &network{byHost: map[string]*fileRouter{}, byHop: map[string]*fileRouter{}}
	for _, argument := range argv {
		name, urls := cutFileAndURLs(argument)
		if name == "" || urls == "" {
			return nil, usage("%s: %q: give each file with its router, as FILE=amqp://host:port", verb, routetable.MaskUserinfo(argument))
		}
		router, err := n.routerAt(strings.Split(urls, ","))
		if err != nil {
			return nil, usage("%s: %s: %v", verb, name, err)
		}
		f, err := r.loadTable(name, router.table, routetable.LoadMerge)
		if err != nil {
			return nil, err
		}
		file := &networkFile{name, f, router}
		n.files = append(n.files, file)
		router.files = append(router.files, file)
	}
	return n, nil
}

// routerAt returns the router that has the given URLs, and adds it if it is new.
func (n *network) routerAt(urls []string) (router *fileRouter, err error) {
	for _, url := range urls {
		h, err := routetable.ParseHop(url)
		if err != nil || h.Host == "" || h.Name != "" || h.HasUser {
			return nil, usage("%q is not a router's URL: give amqp://host:port as the other tables have it, without a login or a name",
				routetable.MaskUserinfo(url))
		}
		known := n.byHost[hostOf(url)]
		if router != nil && known != nil && known != router {
			return nil, usage("%s is another router than %s: give all URLs of a router with its first file", h.Text, router.url)
		}
		if router = cmp.Or(router, known); router == nil {
			router = &fileRouter{url: strings.TrimSuffix(h.Text, "/"), table: routetable.New()}
			n.routers = append(n.routers, router)
		}
		n.byHost[hostOf(url)] = router
	}
	return router, nil
}

// routerBehind returns the router to which a hop leads, or nil.
func (n *network) routerBehind(hop string) *fileRouter {
	router, isKnown := n.byHop[hop]
	if !isKnown {
		router = n.byHost[hostOf(hop)]
		n.byHop[hop] = router
	}
	return router
}

type fileStep = way.Step[*fileRouter]

// fileWalk is the network as one message meets it.
type fileWalk struct {
	*network
	property func(string) (string, bool)
	stops    []string // the hops and names beyond which the walk does not go
	answers  map[fileQuestion]way.Answer
}

// maxAnswers bounds the memory of a fileWalk.
const maxAnswers = 250_000

type fileQuestion struct {
	router *fileRouter
	name   string
}

func (n *network) newWalk(property func(string) (string, bool), stops []string) *fileWalk {
	return &fileWalk{n, property, stops, map[fileQuestion]way.Answer{}}
}

func (w *fileWalk) Ask(router *fileRouter, name string) way.Answer {
	a, isKnown := w.answers[fileQuestion{router, name}]
	if !isKnown {
		if len(w.answers) == maxAnswers {
			clear(w.answers)
		}
		table := router.table.Snapshot()
		a = way.Answer{Exits: table.Explain(name, "", w.property).Exits(w.stops), Decides: table.TargetDecides(name)}
		a.ByFallback = !slices.ContainsFunc(a.Exits, isOrdinaryHop)
		w.answers[fileQuestion{router, name}] = a
	}
	return a
}

// isOrdinaryHop reports whether an exit is a required hop that needs no fallback. A name without a route counts as one,
// since its receivers are not in the file.
func isOrdinaryHop(exit routetable.Exit) bool { return !exit.Optional && !exit.Fallback }

func (w *fileWalk) Follow(from *fileStep, exit routetable.Exit) (*fileRouter, string, bool) {
	router := w.routerBehind(exit.Hop)
	return router, "", router != nil && w.stopAt(from, exit) == ""
}

// stopAt returns the stop that names an exit, or "". A stop may give the name at a bare host, and may
// use any URL of a router.
func (w *fileWalk) stopAt(from *fileStep, exit routetable.Exit) string {
	if slices.Contains(w.stops, exit.Hop) {
		return exit.Hop
	}
	router := w.routerBehind(exit.Hop)
	if name, lacksRoute := strings.CutPrefix(exit.Hop, "route:"); lacksRoute {
		router = from.Router
		exit.Name = name
	}
	for _, stop := range w.stops {
		name, _ := address.URLName(stop)
		if router != nil && w.routerBehind(stop) == router && name == cmp.Or(exit.Name, from.Name) {
			return stop
		}
	}
	return ""
}

// ends returns the hops at which a way ends. A receiver at a later router is that router's URL with
// the receiver's name.
func (w *fileWalk) ends(first *fileStep) (hops []string) {
	isDiscarded := false
	for s := range first.All {
		if s.IsLast() && s != first {
			hops = append(hops, s.Router.url+"/"+s.Arrives)
		}
		for _, b := range s.Branches {
			name, lacksRoute := strings.CutPrefix(b.Hop, "route:")
			switch stop := w.stopAt(s, b.Exit); {
			case b.Kind == way.Skipped:
			case b.Hop == routetable.NullAddress:
				isDiscarded = true
			case stop != "":
				hops = append(hops, stop)
			case lacksRoute && s != first:
				hops = append(hops, s.Router.url+"/"+name)
			case !lacksRoute && (b.Kind == way.Ends || b.Kind == way.Endless || b.Kind == way.Cut):
				hops = append(hops, b.Hop)
			}
		}
	}
	if isDiscarded && len(hops) == 0 {
		return []string{routetable.NullAddress}
	}
	slices.Sort(hops)
	return slices.Compact(hops)
}

// checkExpect runs a file's expectations over the whole way.
func (n *network) checkExpect(ctx context.Context, f *networkFile) []routetable.ExpectFailure {
	return routetable.CheckExpectWith(f.file.Expect, func(e *routetable.Expect, want []string) []string {
		if ctx.Err() != nil {
			return nil
		}
		w := n.newWalk(e.Property(), want)
		return w.ends(way.Walk(w, f.router, cmp.Or(e.Target, e.Address)))
	})
}
