package components

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/routetable"
)

// Edit is an atomic change to the objects that operators have added.
type Edit struct {
	Put        string   // objects, in the form of components.yaml
	Delete     []string // names of objects: see ObjectName
	IfRevision *uint64  // the revision that the caller saw; nil is any
	DryRun     bool
}

// Edited is the result of an edit.
type Edited struct {
	routetable.Change
	Warnings []objects.Problem // problems that did not prevent the edit
}

// maxPut is the size limit of Edit.Put, in bytes.
const maxPut = 4 << 20

// Edit changes the objects that operators have added. The objects and the routes derived from them
// change in one table edit, so a request sees either the old state or the new one. An edit that
// would introduce new problems is refused.
func (b *Broker) Edit(who admin.Caller, x Edit) (Edited, error) {
	puts, role, err := x.puts(b.now.Load().file)
	if err != nil {
		return Edited{}, admin.Refuse(admin.StatusBadRequest, "%v", err)
	}
	if err := who.May(role, "a change of objects with secrets or identities"); role == access.RoleAdmin && err != nil {
		return Edited{}, err
	}
	if err := who.May(role, "a change of objects"); err != nil {
		return Edited{}, err
	}
	if !x.DryRun {
		if err := b.core.Sync(); err != nil {
			return Edited{}, err
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now.Load()
	table := b.core.Table().Snapshot()
	if want := x.IfRevision; want != nil && *want != table.Revision() {
		return Edited{}, admin.Refuse(admin.StatusConflict, "the table is at revision %d, not %d (read it again)", table.Revision(), *want)
	}
	held := objects.Among(table.Objects())
	next, changes, note, err := x.apply(now, held, puts)
	if err != nil {
		return Edited{}, err
	}
	s := b.situation(now.file, next)
	for name := range changes {
		if err := s.left[name]; err != nil {
			return Edited{}, admin.Refuse(admin.StatusBadRequest, "%v", err)
		}
	}
	for _, name := range objects.DependencyOrder(next) {
		if err := s.left[name]; err != nil && now.left[name] == nil {
			return Edited{}, admin.Refuse(admin.StatusConflict, "%s depends on what this change removes: %v", name, err)
		}
	}
	worse := newProblems(s.problems(), now.problems())
	if refused := slices.DeleteFunc(slices.Clone(worse), func(p objects.Problem) bool { return p.Type == objects.RouteConflict }); len(refused) > 0 {
		return Edited{}, &admin.Error{
			Status: admin.StatusBadRequest,
			Text:   "refused: " + problemWords(refused),
			Err:    &ProblemsError{refused},
		}
	}
	out := Edited{Warnings: append(worse, newProblems(b.absences(s), b.absences(now))...)}
	if x.DryRun || len(changes) == 0 {
		out.Revision = b.core.Table().Revision()
		out.Note = note
		out.Objects = changesOf(held, changes)
		return out, nil
	}
	out.Change, err = b.replace(who, s, admin.Renew{Objects: changes, Words: words(changes), IfRevision: x.IfRevision})
	out.Note = note
	return out, err
}

// ProblemsError is why a change of objects was refused.
type ProblemsError struct{ Problems []objects.Problem }

func (e *ProblemsError) Error() string { return problemWords(e.Problems) }

// puts splits x.Put into objects, and returns the role that is needed to put them.
func (x *Edit) puts(file *objects.Objects) (texts map[string]string, role access.Role, err error) {
	if len(x.Put) > maxPut {
		return nil, 0, fmt.Errorf("%d bytes: at most %d in one change", len(x.Put), maxPut)
	}
	texts, privileged, err := file.ParsePut([]byte(x.Put))
	if privileged {
		return texts, access.RoleAdmin, err
	}
	return texts, access.RoleOperator, err
}

// apply returns the stored objects after the edit, and the objects that the edit changes.
func (x *Edit) apply(now *situation, held, puts map[string]string) (next, changes map[string]string, note string, err error) {
	next = maps.Clone(held)
	changes = map[string]string{}
	if next == nil {
		next = map[string]string{}
	}
	var notes []string
	for _, name := range x.Delete {
		switch _, file := now.file.Texts()[name]; {
		case held[name] != "":
			delete(next, name)
			changes[name] = ""
			if file {
				notes = append(notes, "the file's "+name+" applies again")
			}
		case file:
			return nil, nil, "", admin.Refuse(admin.StatusConflict, "%s is defined in the components file: remove it there", name)
		case now.released.apps[name].at.Name != "":
			return nil, nil, "", admin.Refuse(admin.StatusConflict,
				"%s is a part of its virtual environment: to remove it, release APP= there", name)
		default:
			notes = append(notes, "there is no "+name)
		}
	}
	for name, text := range puts {
		if held[name] == text {
			notes = append(notes, name+" is unchanged")
			delete(changes, name)
		} else {
			changes[name] = text
		}
		next[name] = text
	}
	slices.Sort(notes)
	return next, changes, strings.Join(notes, "; "), nil
}

// words returns the commands that an operator would type to make the changes.
func words(changes map[string]string) string {
	var parts, puts, deletes []string
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		switch release, is := releaseWords(name, changes[name]); {
		case changes[name] == "":
			deletes = append(deletes, shellword.QuoteDouble(name))
		case is:
			parts = append(parts, release)
		default:
			puts = append(puts, shellword.QuoteDouble(name))
		}
	}
	if len(puts) > 0 {
		parts = append(parts, "component put "+strings.Join(puts, " "))
	}
	if len(deletes) > 0 {
		parts = append(parts, "component delete "+strings.Join(deletes, " "))
	}
	return strings.Join(parts, "; ")
}

// releaseWords returns the command that puts a release. is reports whether the object is a release.
func releaseWords(name, text string) (words string, is bool) {
	rest, is := strings.CutPrefix(name, "release/")
	environment, app, ok := strings.Cut(rest, "/")
	var r objects.Release
	if !is || !ok || yaml.Unmarshal([]byte(text), &r) != nil {
		return "", false
	}
	release := app + "=" + r.AppDeployment
	if r.Version != "" {
		release += "@" + r.Version
	}
	return "component release " + shellword.QuoteDouble(environment) + " " + shellword.QuoteDouble(release), true
}

func changesOf(held, changes map[string]string) (list []routetable.ObjectChange) {
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		list = append(list, routetable.ObjectChange{Name: name, Before: held[name], After: changes[name]})
	}
	return list
}

// problems returns the problems of the releases and of the objects themselves.
func (s *situation) problems() []objects.Problem {
	return slices.Concat(s.released.problems, s.objects.Problems())
}

// newProblems returns the problems in list that are not in old.
func newProblems(list, old []objects.Problem) (fresh []objects.Problem) {
	known := map[string]bool{}
	for _, p := range old {
		known[p.Summary()] = true
	}
	for _, p := range list {
		if w := p.Summary(); !known[w] {
			known[w] = true
			fresh = append(fresh, p)
		}
	}
	return fresh
}

// maxProblemWords is how many problems a refusal names.
const maxProblemWords = 10

func problemWords(list []objects.Problem) string {
	var parts []string
	for i := range list {
		if i == maxProblemWords {
			parts = append(parts, fmt.Sprintf("and %d more", len(list)-i))
			break
		}
		parts = append(parts, list[i].Summary())
	}
	return strings.Join(parts, "; ")
}

// Object describes an object in force, or an operator's object that could not be applied.
type Object struct {
	Name   string // KIND/NAME
	Origin string // file or operator
	Over   bool   // an operator's object that overrides one in the file
	Text   string // YAML; secrets that are written in the file are hidden
	Why    string // why the object is not in force; empty if it is
	// State gives, for a release, its deployment and the components that are not connected.
	State string
}

// Objects lists all objects, in the order of their names.
func (b *Broker) Objects() []Object {
	b.catchUp() // A rollback is answered before follow acts on it.
	s := b.now.Load()
	var list []Object
	for name, text := range s.held {
		x := Object{Name: name, Origin: routetable.OriginOperator, Text: text}
		_, x.Over = s.file.Texts()[name]
		if err := s.left[name]; err != nil {
			x.Why = err.Error()
		}
		list = append(list, x)
	}
	for name, text := range s.file.Texts() {
		if _, over := s.held[name]; !over {
			list = append(list, Object{Name: name, Origin: "file", Text: text})
		}
	}
	list = b.withReleases(s, list)
	slices.SortFunc(list, func(a, b Object) int { return cmp.Compare(a.Name, b.Name) })
	return list
}
