package index

import (
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable/internal/persistent"
)

// Batch holds the keys of routes that are to be added. Hashing is most of the work, and any
// goroutine can fill a Batch. Each slice concatenates the elements of all routes, in order.
type Batch struct {
	routes []batchRoute
	hashes []uint32
	forms  []int     // where the keys of each wildcard form end
	keys   []formKey // the keys to choose from
}

// batchRoute says where the lists of one route end.
type batchRoute struct {
	slot          uint32
	hashes, forms int
}

// Reset empties the batch and keeps its memory.
func (b *Batch) Reset() {
	b.routes = b.routes[:0]
	b.hashes = b.hashes[:0]
	b.forms = b.forms[:0]
	b.keys = b.keys[:0]
}

// Add notes the keys of a route. It does not keep the pattern.
func (b *Batch) Add(e Entry) {
	p := e.Pattern
	e.eachTextKey(func(key uint32) { b.hashes = append(b.hashes, key) })
	for i := range p.Forms {
		// Most forms are indexed by their segments. Grams are expensive, so they are computed on demand.
		if k, ok := pathKey(&p.Forms[i]); ok && k.cost == 0 {
			b.keys = append(b.keys, k)
		} else {
			b.keys = appendFormKeys(b.keys, &p.Forms[i])
		}
		b.forms = append(b.forms, len(b.keys))
	}
	b.routes = append(b.routes, batchRoute{e.Slot, len(b.hashes), len(b.forms)})
}

// AddBatch indexes the routes of a batch. They must already be available from routes.
func (x *Index) AddBatch(b *Batch, routes Routes, o persistent.Owner) {
	var hash, form, key int
	var buffer [maxGrams + 4]formKey
	if x.keys.Len() > 0 {
		x.keys.Prefetch(b.hashes)
	}
	for _, r := range b.routes {
		first := hash // A pattern that has forms is filed under its text first.
		for ; hash < r.hashes; hash++ {
			x.keys.Add(b.hashes[hash], r.slot, o)
		}
		var p *pattern.Pattern
		for firstForm := form; form < r.forms; form++ {
			keys := b.keys[key:b.forms[form]]
			if len(keys) == 1 && keys[0].kind == kindPath && !x.acceptsFirstKey(keys[0], b.hashes[first]) {
				if p == nil {
					p = routes.Entry(r.slot).Pattern
				}
				keys = appendFormKeys(buffer[:0], &p.Forms[form-firstForm])
			}
			x.addToFilter(x.addForm(keys, b.hashes[first], r.slot, o))
			key = b.forms[form]
		}
	}
}
