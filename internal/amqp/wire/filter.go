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
