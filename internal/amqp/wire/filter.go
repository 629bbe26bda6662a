package wire

// The descriptors of a JMS selector in a source's filter set, as Apache has registered them.
const (
	SelectorFilter     Symbol = "apache.org:selector-filter:string"
	CodeSelectorFilter uint64 = 0x0000468c_00000004
)

// SelectorValue returns the value of an entry of a filter set if the entry is a selector. The
// descriptor decides, whatever the key is. A value without one counts if its key is SelectorFilter.
func SelectorValue(entry KV) (value any, ok bool) {
	isName := func(v any) bool { return v == any(SelectorFilter) || v == any(string(SelectorFilter)) }
	if d, ok := entry.Value.(Described); ok {
		return d.Value, d.Descriptor == any(CodeSelectorFilter) || isName(d.Descriptor)
	}
	return entry.Value, isName(entry.Key)
}

// The descriptors of the no-local filter, as Apache has registered them.
const (
	noLocalFilter     Symbol = "apache.org:no-local-filter:list"
	codeNoLocalFilter uint64 = 0x0000468c_00000003
)

// IsNoLocalFilter reports whether an entry of a filter set is the no-local filter. Its value says
// nothing: Qpid JMS sends a string, and others an empty list.
func IsNoLocalFilter(entry KV) bool {
	name := entry.Key
	if d, ok := entry.Value.(Described); ok {
		name = d.Descriptor
	}
	return name == any(codeNoLocalFilter) || name == any(noLocalFilter) || name == any(string(noLocalFilter))
}
