package routetable

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// A stored file has the routes of named Rembus components, each marked by a comment with its origin:
//
//	topic:news --> peer:hr  # from peer:hr/c
//
// The code that reads and writes files treats such a line as an ordinary route, and records its
// comment (the "mark") in File.owners. A router loads the file's ConfiguredPart, and applies its
// RestoreOps.

// peerPrefix begins the origins of a component's routes, and the address that they lead to.
const peerPrefix = "peer:"

// memberPeerPrefix is peerPrefix for the other members of a cluster.
const memberPeerPrefix = peerPrefix + OriginMember

// ownerMark matches a "# from" mark in a comment or a line. Its submatch is the origin.
var ownerMark = regexp.MustCompile(`[ \t]*` + fromPrefix + `(peer:[^\s/]+(?:/[^\s/]+)+)`)

// advertisedOrigin matches the origins of routes that other routers advertise. They end with a
// router's id.
var advertisedOrigin = regexp.MustCompile(`^peer:.*/[0-9a-f]{16}$`)

// responderOrigin is the origin of the mesh's route for the replies to its own calls.
const responderOrigin = peerPrefix + "./n"

// isStored reports whether a stored table has the routes of an origin. Other routers advertise their
// routes anew on each connection, and the mesh adds its reply route when it needs it.
func (s *Snapshot) isStored(origin string) bool {
	if !strings.HasPrefix(origin, peerPrefix) {
		return durable(origin)
	}
	return durable(origin) && origin != responderOrigin && !advertisedOrigin.MatchString(origin) && !s.isOfMember(origin)
}

// isOfMember reports whether an origin or an address refers to another member of the cluster.
func (s *Snapshot) isOfMember(text string) bool {
	return s.follows && strings.HasPrefix(text, memberPeerPrefix)
}

// stores reports whether a stored table has a route. A file can have a pattern and an address only
// once, so a configured route hides a learned route with the same pattern and address.
func (f *finder) stores(rec record) bool {
	origin := rec.origin()
	if Configured(origin) {
		return true
	}
	return f.snapshot.isStored(origin) && f.findRecord(rec.pattern(), rec.address(), rec.keyHash(), OriginOperator) == nil
}

// DropWatched removes the routes and the match mode that come from a mirror's own table files. f
// must be the [Snapshot.PackedFile] of that mirror (see [Table.Follow]). It returns the origins of
// the removed routes, sorted.
//
// It serves the router itself.
func (f *File) DropWatched() (origins []string) {
	if f.snapshot == nil || !f.snapshot.follows {
		return nil
	}
	dropped := map[string]bool{}
	f.records = slices.DeleteFunc(f.records, func(rec record) bool {
		if isWatched(rec.origin()) {
			dropped[rec.origin()] = true
		}
		return isWatched(rec.origin())
	})
	if f.snapshot.marks[sourceMatchMark] == "" {
		f.Match = MatchAll
	}
	return slices.Sorted(maps.Keys(dropped))
}

func isWatched(origin string) bool { return Configured(origin) && !Shared(origin) }

// leadsToPeer reports whether a route has a peer: address, and so may belong to a component.
func leadsToPeer(r *Route) bool {
	return len(r.Address) > len(peerPrefix) && strings.EqualFold(r.Address[:len(peerPrefix)], peerPrefix)
}

// componentOf returns the name in the origin of a component's route, and the prefix of all its origins.
func componentOf(origin string) (name, prefix string) {
	escaped, _, _ := strings.Cut(strings.TrimPrefix(origin, peerPrefix), "/")
	name, _ = url.PathUnescape(escaped) // No address has the empty name.
	return name, peerPrefix + escaped + "/"
}

// readMark notes the mark in a comment on the route that was read last, and returns the rest of the comment.
func (f *File) readMark(comment string) (rest string) {
	if !strings.Contains(comment, fromPrefix) {
		return comment
	}
	if m := ownerMark.FindStringSubmatch(comment); m != nil {
		k := keyOf(&f.Routes[len(f.Routes)-1])
		f.owners[routeKey{strings.Clone(k.pattern), strings.Clone(k.key)}] = strings.Clone(m[1])
	}
	rest = trimBlanks(ownerMark.ReplaceAllString(comment, ""))
	if rest != "" && rest[0] != '#' {
		return "# " + rest
	}
	return rest
}

// Owner returns the origin of a learned route of the file, or "" for a configured one. A line is
// learned if it has the comment "# from peer:NAME/…" and leads to peer:NAME.
//
// It serves the router itself.
func (f *File) Owner(r *Route) string {
	if Learned(r.Origin) {
		return r.Origin
	}
	if len(f.owners) == 0 || !leadsToPeer(r) {
		return ""
	}
	origin := f.owners[keyOf(r)]
	if name, _ := componentOf(origin); r.Address[len(peerPrefix):] != strings.ReplaceAll(name, "$", "$$") {
		return ""
	}
	return origin
}

// keepOwners copies the origin marks of old. If f was itself parsed, its own lines override those
// marks.
func (f *File) keepOwners(old *File) {
	owners := map[routeKey]string{}
	maps.Copy(owners, old.owners)
	if f.owners != nil && len(owners) > 0 {
		for r := range f.All() {
			if leadsToPeer(r) {
				delete(owners, keyOf(r))
			}
		}
	}
	maps.Copy(owners, f.owners)
	f.owners = owners
}

// markDiffers reports whether the "# from" mark of r in the file other differs from the mark that f
// would give r.
func (f *File) markDiffers(other *File, r *Route) bool {
	return len(f.owners)+len(other.owners) > 0 && other.owners[keyOf(r)] != f.Owner(r)
}

// correctMarks returns text with its origin marks changed to match f. edited is the result of
// parsing text.
func (f *File) correctMarks(text string, edited *File) string {
	lines := strings.SplitAfter(text, "\n")
	for i := range edited.Routes {
		r := &edited.Routes[i]
		if !f.markDiffers(edited, r) || r.line > len(lines) {
			continue
		}
		own := lines[r.line-1:] // A route in YAML may have several lines.
		if at := slices.IndexFunc(own, ownerMark.MatchString); at >= 0 && edited.owners[keyOf(r)] != "" {
			own[at] = ownerMark.ReplaceAllString(own[at], "")
		}
		if origin := f.Owner(r); origin != "" {
			line := strings.TrimRight(own[0], "\r\n")
			own[0] = line + "  " + fromPrefix + origin + own[0][len(line):]
		}
	}
	return strings.Join(lines, "")
}

// ConfiguredPart returns f without the lines that a load with the given origin must skip, because
// they would duplicate a route of another owner. It skips lines that are marked as learned (see
// [File.Owner]), and lines that equal a learned route of s. For the operator's load into a mirror,
// it also skips the routes of the mirror's own table files, and unmarked routes to other members.
// It never skips an unmarked line that the origin already has in s.
//
// The result shares the memory of f, and may be f.
//
// It serves the router itself.
func (s *Snapshot) ConfiguredPart(f *File, origin string) *File {
	known := newFinder(s)
	isOfCluster := s.follows && Shared(origin)
	return f.without(func(r *Route) bool {
		if !leadsToPeer(r) && !isOfCluster {
			return false
		}
		isOwn := false
		isOthers := s.isOfMember(r.Address)
		k := keyOf(r)
		known.withHash(k.pattern, textKind(k.pattern), keyHash32(k.key), func(rec record) bool {
			if rec.key() == k.key {
				isOwn = isOwn || s.reaches(origin, rec.origin())
				isOthers = isOthers || Learned(rec.origin()) || (isOfCluster && isWatched(rec.origin()))
			}
			return true
		})
		return f.Owner(r) != "" || (isOthers && !isOwn)
	})
}

// without returns f without the routes for which skips returns true.
func (f *File) without(skips func(*Route) bool) *File {
	var r Route
	skipsRecord := func(rec record) bool { return rec.decode(&r) && skips(&r) }
	if !slices.ContainsFunc(f.records, skipsRecord) && !slices.ContainsFunc(f.Routes, func(x Route) bool { r = x; return skips(&r) }) {
		return f
	}
	part := *f
	part.records = slices.DeleteFunc(slices.Clone(f.records), skipsRecord)
	part.distinct = slices.DeleteFunc(slices.Clone(f.distinct), skipsRecord)
	part.Routes = nil
	part.compiled = nil
	part.hasRoutes = true // This makes Empty report false.
	for i := range f.Routes {
		if skips(&f.Routes[i]) {
			continue
		}
		part.Routes = append(part.Routes, f.Routes[i])
		if i < len(f.compiled) {
			part.compiled = append(part.compiled, f.compiled[i])
		}
	}
	return &part
}

// RestoreOps returns the ops that add the marked lines of f as learned routes. It omits components
// that s already knows, because their routes in s are newer than any file. Apply the ops after
// loading the file's [Snapshot.ConfiguredPart]; the learned routes then keep their places among its
// routes.
//
// It serves the router itself.
func (s *Snapshot) RestoreOps(f *File) (ops []Op) {
	if len(f.owners) == 0 {
		return nil
	}
	known := newFinder(s)
	restores := map[string]bool{}
	// keyed by pattern: the ops that no configured line has followed yet
	unplaced := map[string][]int{}
	for r := range f.All() {
		origin := f.Owner(r)
		if origin == "" && !leadsToPeer(r) {
			for _, i := range unplaced[r.Pattern] {
				if ops[i].Route.Order == r.Order {
					ops[i].Verb = VerbInsert
					ops[i].Before = true
					ops[i].Anchor = r.Pattern
					ops[i].AnchorAddress = r.Address
				}
			}
			delete(unplaced, r.Pattern)
		}
		if _, isDecided := restores[origin]; !isDecided {
			restores[origin] = origin != "" && s.isStored(origin) && !s.knowsComponent(origin)
		}
		if !restores[origin] {
			continue
		}
		op := Op{Verb: VerbAdd, Route: *r}
		op.Route.Origin = origin
		if known.groupFirst(r) != nil { // The group's first route decides the balance.
			op.Route.Balance = LeastBusy
			op.Route.HashKey = ""
		}
		unplaced[r.Pattern] = append(unplaced[r.Pattern], len(ops))
		ops = append(ops, op)
	}
	return ops
}

// knowsComponent reports whether the component of an origin has a route here, or is connected to
// another member.
func (s *Snapshot) knowsComponent(origin string) bool {
	name, prefix := componentOf(origin)
	pattern, _ := QuotePattern("node:" + name)
	isAtMember := func(r *Route) bool { return s.isOfMember(r.Origin) && !r.Fallback }
	return len(s.OfOrigin(prefix)) > 0 || slices.ContainsFunc(s.routesOf(pattern), isAtMember)
}
