package admin

// attribute is a field of T as a management entity has it.
type attribute[T any] struct {
	name string
	get  func(*T) any // returns the value for the wire, or nil to leave it out
	set  func(*T, any)
}

// field returns the attribute for a field that is sent as it is.
func field[T, V any](name string, in func(*T) *V) attribute[T] {
	return attribute[T]{
		name: name,
		get:  func(x *T) any { return *in(x) },
		set:  func(x *T, value any) { *in(x), _ = value.(V) },
	}
}

// fieldUnlessZero is field for a value that is left out if it is zero.
func fieldUnlessZero[T any, V comparable](name string, in func(*T) *V) attribute[T] {
	a := field(name, in)
	a.get = func(x *T) any {
		var zero V
		if *in(x) == zero {
			return nil
		}
		return *in(x)
	}
	return a
}

// attributeTable lists the attributes of T, in the order in which they are sent. It is never changed.
type attributeTable[T any] []attribute[T]

func (t attributeTable[T]) names() []string {
	names := make([]string, len(t))
	for i := range t {
		names[i] = t[i].name
	}
	return names
}

// find returns the attribute with a name, or nil.
func (t attributeTable[T]) find(name string) *attribute[T] {
	for i := range t {
		if t[i].name == name {
			return &t[i]
		}
	}
	return nil
}

// get returns an attribute of x, or nil if there is none with that name.
func (t attributeTable[T]) get(x *T, name string) any {
	if a := t.find(name); a != nil {
		return a.get(x)
	}
	return nil
}

// set sets an attribute of x, if there is one with that name. A value of another type counts as zero.
func (t attributeTable[T]) set(x *T, name string, value any) {
	if a := t.find(name); a != nil {
		a.set(x, value)
	}
}

// countIn returns a count from an attribute that is a map, or 0 if it has none with that name.
func countIn(value any, name string) uint64 {
	m, _ := value.(map[string]any)
	n, _, _ := args(m).Count(name)
	return n
}
