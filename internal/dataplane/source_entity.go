package dataplane

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/pull"
	"github.com/fingerpost/fingerpost/routetable"
)

// sourceEntity serves the sources at the management endpoint.
type sourceEntity struct{ set *sourceSet }

const (
	addSource    = "ADD-SOURCE"
	deleteSource = "DELETE-SOURCE"
	resumeSource = "RESUME-SOURCE"
)

// maxStoredSources bounds the sources in the table, each of which has a connection.
const maxStoredSources = 1000

func (sourceEntity) Type() string { return "source" }

func (sourceEntity) Operations() []string { return []string{addSource, deleteSource, resumeSource} }

func (sourceEntity) Attributes() []string {
	return []string{
		"url", "to", "selector", "capabilities", "member", "origin", "state", "waitingFor", "lastError", "lastErrorAt",
		"received", "accepted", "deadLettered", "expired", "retries", "inFlight", "held", "prefetch", "detachWhenIdle", "warning", "carry", "silentSeconds",
		"waitingForName", "waitingForHop", "failure", "waitingSeconds", "mayBeRestart", "runsAt", "findings",
		"setAside", "setAsideFor", "stuck", "emptySeconds",
	}
}

func (e sourceEntity) List() (list []admin.Entity) {
	sinceLastEnded := e.set.sinceLastEnded()
	for _, s := range e.set.node.Sources() {
		at := ""
		if !s.LastErrorAt.IsZero() {
			at = s.LastErrorAt.UTC().Format(time.RFC3339)
		}
		var waited time.Duration
		if s.WaitingFor != "" && s.flowedAt != 0 {
			waited = time.Duration(now() - s.flowedAt)
		}
		mayBeRestart := s.WaitingFor != "" && s.flowedAt != 0 && s.lack.hop == "" && s.lack.failure == "" && waited < e.set.node.restartTime()
		list = append(list, admin.Entity{
			"name": s.Name, "identity": "source/" + s.Origin + "/" + s.Name, "url": s.URL, "to": s.To, "selector": s.Selector,
			"capabilities": strings.Join(s.Capabilities, ","), "member": s.Member, "origin": s.Origin, "state": s.State, "waitingFor": s.WaitingFor,
			"lastError": s.LastError, "lastErrorAt": at, "received": s.Received, "accepted": s.Accepted, "expired": s.Expired,
			"deadLettered": s.DeadLettered, "retries": s.Retries, "inFlight": uint64(max(s.InFlight, 0)), "held": uint64(s.Held),
			"prefetch": uint64(max(s.Prefetch, 0)), "detachWhenIdle": s.DetachWhenIdle, "warning": s.Warning, "carry": s.Carry,
			"silentSeconds": uint64(s.Silent.Seconds()), "waitingForName": s.lack.name, "waitingForHop": s.lack.hop,
			"failure": string(s.lack.failure), "waitingSeconds": uint64(waited.Seconds()), "mayBeRestart": mayBeRestart,
			"runsAt": strings.Join(s.RunsAt, ","), "findings": admin.FindingsAttribute(s.findings()...),
			"setAside": uint64(s.SetAside), "setAsideFor": s.SetAsideFor, "stuck": uint64(s.stuck), "emptySeconds": uint64(min(s.emptyFor, sinceLastEnded).Seconds()),
		})
	}
	return list
}

// Operate runs an operation. When it returns, a deleted source asks for no more messages.
func (e sourceEntity) Operate(caller admin.Caller, operation string, a admin.Arguments) (map[string]any, error) {
	if err := caller.May(access.RoleOperator, operation); err != nil {
		return nil, err
	}
	s, err := readSource(operation, a)
	if err != nil {
		return nil, err
	}
	words, err := admin.ReadCommand(a)
	if err != nil {
		return nil, err
	}
	var command admin.SetObject
	switch operation {
	case addSource:
		command, err = e.set.addCommand(s)
	case deleteSource:
		command = e.set.deleteCommand(s.Name)
	default:
		return e.set.resume(s.Name)
	}
	if err != nil {
		return nil, err
	}
	if words != "" { // The audit log records these words, so keep the command in them.
		command.Words = words + ": " + command.Words
	}
	change, err := e.set.node.core.Do(caller, command)
	if err != nil {
		return nil, err
	}
	e.set.syncOnly(map[string]bool{s.Name: true})
	return map[string]any{"revision": e.set.node.table.Revision(), "objects": admin.ObjectMaps(change.Objects), "note": change.Note}, nil
}

// readSource reads the source that the arguments of an operation describe. Only ADD-SOURCE has more than its name.
func readSource(operation string, a admin.Arguments) (s Source, err error) {
	texts := map[string]*string{"name": &s.Name, "url": &s.URL, "to": &s.To, "selector": &s.Selector, "member": &s.Member}
	for name := range a {
		switch text := texts[name]; {
		case name == "command" && operation != resumeSource:
		case name != "name" && operation != addSource:
			err = admin.Refuse(admin.StatusBadRequest, "%s: there is no argument %q", operation, name)
		case text != nil:
			*text, err = a.Text(name)
		case name == "capabilities":
			s.Capabilities, err = a.Texts(name)
		case name == "prefetch":
			var n uint64
			n, _, err = a.Count(name)
			s.Prefetch = int(min(n, math.MaxInt))
		case name == "detachWhenIdle":
			s.DetachWhenIdle, err = a.Flag(name)
		case name == "carry":
			s.Carry, err = a.Flag(name)
		default:
			err = admin.Refuse(admin.StatusBadRequest, "%s: there is no argument %q", operation, name)
		}
		if err != nil {
			return s, err
		}
	}
	if a["command"] != nil { // A move passes names on as the broker has them.
		return s, nil
	}
	return s, trimTyped(texts)
}

// trimTyped drops the white space around texts that a person has typed, and refuses one that has nothing else.
func trimTyped(texts map[string]*string) error {
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		text := texts[name]
		if *text != "" && strings.TrimSpace(*text) == "" {
			return admin.Refuse(admin.StatusBadRequest, "%s: it is only white space: give a value", name)
		}
		*text = strings.TrimSpace(*text)
	}
	return nil
}

func (x *sourceSet) addCommand(s Source) (admin.SetObject, error) {
	if key, err := s.Check(); err != nil {
		return admin.SetObject{}, admin.Refuse(admin.StatusBadRequest, "%s: %v", key, err)
	}
	if m := x.node.cluster.membership.Load(); !x.runsHere(s) && (m == nil || m.Others[s.Member] == nil) {
		return admin.SetObject{}, admin.Refuse(admin.StatusBadRequest,
			"member: the cluster has no member %.200q: routectl cluster status lists them", s.Member)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.isConfigured(s.Name) {
		return admin.SetObject{}, admin.Refuse(admin.StatusConflict, "the configuration file has a source %s: choose another name", s.Name)
	}
	object := pull.ObjectPrefix + s.Name
	text := s.ObjectText()
	return admin.SetObject{Name: object, Text: text, Words: s.Command(), Check: func(table *routetable.Snapshot) error {
		switch stored := table.Objects()[object]; {
		case stored != "" && stored != text:
			return admin.Refuse(admin.StatusConflict,
				"the source %s exists with other settings: delete it first, or choose another name", s.Name)
		case stored == "" && countStoredSources(table) >= maxStoredSources:
			return admin.Refuse(admin.StatusConflict, "the limit of %d sources is reached: delete one first", maxStoredSources)
		}
		return nil
	}}, nil
}

func countStoredSources(table *routetable.Snapshot) (n int) {
	for name := range table.Objects() {
		if strings.HasPrefix(name, pull.ObjectPrefix) {
			n++
		}
	}
	return n
}

func (x *sourceSet) deleteCommand(name string) admin.SetObject {
	x.mu.Lock()
	defer x.mu.Unlock()
	object := pull.ObjectPrefix + name
	configured := x.isConfigured(name)
	return admin.SetObject{Name: object, Words: "source delete " + shellword.QuoteDouble(name), Check: func(table *routetable.Snapshot) error {
		switch {
		case table.Objects()[object] != "":
			return nil
		case configured:
			return admin.Refuse(admin.StatusConflict,
				"the source %s comes from the configuration file: remove it from sources: there, and send the router SIGHUP", name)
		}
		return errNoSource(name)
	}}
}

func errNoSource(name string) error {
	return admin.Refuse(admin.StatusNotFound, "there is no source %.80q: routectl source list shows them", name)
}

// subjectResume is the question by which a member has the others resume a source.
const subjectResume = "resume-source"

// resumeAnswer is what one router has done to resume a source.
type resumeAnswer struct{ Runs, WasPaused bool }

func (x *sourceSet) resumeHere(name string) resumeAnswer {
	x.sync()
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.active[name]
	return resumeAnswer{Runs: s != nil, WasPaused: s != nil && s.resumeByOperator()}
}

// resume has a source try its refused messages, and the jobs that it has set aside, again. If the source does not run here, the other members are asked.
func (x *sourceSet) resume(name string) (map[string]any, error) {
	if here := x.resumeHere(name); here.Runs {
		return map[string]any{"resumed": here.WasPaused}, nil
	}
	all := x.node.Sources()
	i := slices.IndexFunc(all, func(s SourceState) bool { return s.Name == name })
	if i < 0 {
		return nil, errNoSource(name)
	}
	for _, other := range admin.AskMembers[string, resumeAnswer](x.node.core, subjectResume, name) {
		if other.Answer.Runs {
			return map[string]any{"resumed": other.Answer.WasPaused}, nil
		}
	}
	if at := cmp.Or(all[i].Member, strings.Join(all[i].RunsAt, ", ")); at != "" {
		return nil, admin.Refuse(admin.StatusConflict, "the source %s does not run at this router: resume it at the member %s", name, at)
	}
	return nil, admin.Refuse(admin.StatusConflict, "the source %s does not run at this router: routectl source list says why", name)
}
