package admin

import (
	"fmt"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/routetable"
)

// Entity is one managed object, as a map of attributes. Every entity has name, identity and type,
// which are filled in if a provider omits them. Values are strings, booleans, numbers, lists
// ([]any) and maps (map[string]any).
type Entity map[string]any

// Provider lists the entities of one type, such as connection, link or hop. Other packages register
// their providers with Core.Register. Its methods are called from any goroutine.
type Provider interface {
	Type() string         // the short name
	Attributes() []string // the attributes of the entities, besides name, identity and type
	List() []Entity       // a new list in a stable order; the caller owns the maps
}

// Deleter is a Provider whose entities can be deleted. Deleting a connection closes it, for
// example. The error may come from Refuse.
type Deleter interface {
	Delete(identity string) error
}

// Updater is a Provider whose entities can be changed, such as the level of a log. changes holds
// the attributes of the request. Update returns the changed entity.
type Updater interface {
	Update(identity string, changes map[string]any) (Entity, error)
}

// Operator is a Provider with operations of its own. A request for one must name the provider's
// type. Operate must authorise the caller, and returns the body of the answer.
type Operator interface {
	Operations() []string
	Operate(caller Caller, operation string, arguments Arguments) (map[string]any, error)
}

// kind is one entity type of the management endpoint.
type kind interface {
	typeName() string
	attributes() []string
	operations() []string
	create(caller Caller, name string, attributes args) (answer, error)
	read(caller Caller, name, identity string) (Entity, error)
	update(caller Caller, name, identity string, changes args) (answer, error)
	remove(caller Caller, name, identity string) (answer, error)
}

// entityAttributes are the attributes that every entity has.
var entityAttributes = []string{"name", "identity", "type"}

// listed is the kind of a Provider, whose entities are few enough to be listed at once.
type listed struct {
	provider Provider
}

func (l listed) typeName() string { return l.provider.Type() }

func (l listed) attributes() []string {
	names := slices.Clone(entityAttributes)
	for _, a := range l.provider.Attributes() {
		if !slices.Contains(names, a) {
			names = append(names, a)
		}
	}
	return names
}

func (l listed) operations() []string {
	ops := []string{"READ"}
	if _, ok := l.provider.(Updater); ok {
		ops = append(ops, "UPDATE")
	}
	if _, ok := l.provider.(Deleter); ok {
		ops = append(ops, "DELETE")
	}
	if more, ok := l.provider.(interface{ Operations() []string }); ok {
		ops = append(ops, more.Operations()...)
	}
	return ops
}

// list returns the entities as the caller may see them, with name, identity and type filled in.
func (l listed) list(caller Caller) []Entity {
	list := l.provider.List()
	for i, e := range list {
		if e == nil {
			e = Entity{}
			list[i] = e
		}
		e["type"] = l.provider.Type()
		if e["identity"] == nil {
			e["identity"] = e["name"]
		}
		if e["identity"] == nil {
			e["identity"] = fmt.Sprintf("%s/%d", l.provider.Type(), i)
		}
		if e["name"] == nil {
			e["name"] = ""
		}
		if l.provider.Type() == "problem" {
			caller.hideQuotations(e)
		}
		caller.mask(e)
	}
	return list
}

// mask hides the logins and reply addresses in an entity, unless the caller may see them.
func (c Caller) mask(e Entity) {
	if c.masksLogins() {
		maskEntity(e)
		c.hideReplies(map[string]any(e))
	}
}

func (l listed) read(caller Caller, name, identity string) (Entity, error) {
	for _, e := range l.list(caller) {
		if (identity != "" && e["identity"] == identity) || (identity == "" && e["name"] == name) {
			return e, nil
		}
	}
	return nil, notFound(l.provider.Type(), name, identity)
}

func (l listed) create(Caller, string, args) (answer, error) {
	return answer{}, unsupported("CREATE", l.provider.Type())
}

func (l listed) update(caller Caller, name, identity string, changes args) (answer, error) {
	u, ok := l.provider.(Updater)
	if !ok {
		return answer{}, unsupported("UPDATE", l.provider.Type())
	}
	e, err := l.read(caller, name, identity)
	if err != nil {
		return answer{}, err
	}
	id, _ := e["identity"].(string)
	e, err = u.Update(id, map[string]any(changes))
	if err != nil {
		return answer{}, err
	}
	return answer{status: StatusOK, body: map[string]any(e)}, nil
}

func (l listed) remove(caller Caller, name, identity string) (answer, error) {
	d, ok := l.provider.(Deleter)
	if !ok {
		return answer{}, unsupported("DELETE", l.provider.Type())
	}
	e, err := l.read(caller, name, identity)
	if err != nil {
		return answer{}, err
	}
	id, _ := e["identity"].(string)
	if err := d.Delete(id); err != nil {
		return answer{}, err
	}
	a := answer{status: StatusNoContent, body: map[string]any{}}
	if _, ok := l.provider.(connections); ok {
		a.closed = fmt.Sprintf("close connection %v of user %q at %v", e["name"], e["user"], e["remote"])
	}
	return a, nil
}

// maskEntity hides userinfo in every text of an entity, and disguises the checksums of files and tables.
func maskEntity(e Entity) {
	for name, value := range e {
		if text, _ := value.(string); text != "" && (name == "hash" || name == "checksum") {
			e[name] = disguise(text)
		} else {
			e[name] = maskLogins(value)
		}
	}
}

// maskLogins masks the logins in a text, or in a copy of a list or a map.
func maskLogins(value any) any {
	switch v := value.(type) {
	case string:
		return routetable.MaskUserinfo(v)
	case []any:
		masked := slices.Clone(v)
		for i, x := range v {
			masked[i] = maskLogins(x)
		}
		return masked
	case map[string]any:
		masked := maps.Clone(v)
		for name, x := range v {
			masked[name] = maskLogins(x)
		}
		return masked
	}
	return value
}
