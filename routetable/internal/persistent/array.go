package persistent

// Page sizes of an Array. A write copies one page of each level, so the pages are small.
const (
	leafSize  = 16
	blockSize = 64
	trunkSize = 64
	perBlock  = leafSize * blockSize
	perTrunk  = perBlock * trunkSize
)

// Owner identifies an edit. A page that carries the edit's number belongs to that edit alone and is
// changed in place. It is not a pointer, so that the garbage collector need not scan pages of
// numbers.
type Owner uint64

// Array is a copy-on-write array.
type Array[T any] struct {
	root  []*trunk[T]
	count int
	owner Owner // the owner of the root slice
}

type trunk[T any] struct {
	owner  Owner
	blocks [trunkSize]*block[T]
}

type block[T any] struct {
	owner  Owner
	leaves [blockSize]*leaf[T]
}

type leaf[T any] struct {
	owner  Owner
	values [leafSize]T
}

// At returns element i for reading.
func (a *Array[T]) At(i int) *T {
	return &a.root[i/perTrunk].blocks[i/perBlock%trunkSize].leaves[i/leafSize%blockSize].values[i%leafSize]
}

// Edit returns element i for writing. If i equals the length, the array grows by one.
func (a *Array[T]) Edit(i int, o Owner) *T {
	if a.owner != o {
		a.root = append(make([]*trunk[T], 0, len(a.root)+1), a.root...)
		a.owner = o
	}
	if i == a.count {
		a.count++
		if i%perTrunk == 0 {
			a.root = append(a.root, nil)
		}
	}
	t := &a.root[i/perTrunk]
	if *t == nil {
		*t = &trunk[T]{owner: o}
	} else if (*t).owner != o {
		fresh := **t
		fresh.owner = o
		*t = &fresh
	}
	b := &(*t).blocks[i/perBlock%trunkSize]
	if *b == nil {
		*b = &block[T]{owner: o}
	} else if (*b).owner != o {
		fresh := **b
		fresh.owner = o
		*b = &fresh
	}
	l := &(*b).leaves[i/leafSize%blockSize]
	if *l == nil {
		*l = &leaf[T]{owner: o}
	} else if (*l).owner != o {
		fresh := **l
		fresh.owner = o
		*l = &fresh
	}
	return &(*l).values[i%leafSize]
}

// RefArray is a copy-on-write array of record references. It packs several into each element, so
// that the pointers above them are few and stay in the CPU cache.
type RefArray struct {
	pages Array[[slotPage]uint64]
	count int
}

const slotPage = 4

// At returns slot i for reading. i must be less than Len.
func (a *RefArray) At(i int) *uint64 { return &a.pages.At(i / slotPage)[i%slotPage] }

// Edit returns slot i for writing, and grows the array as needed.
func (a *RefArray) Edit(i int, o Owner) *uint64 {
	for i/slotPage > a.pages.count {
		a.pages.Edit(a.pages.count, o)
	}
	a.count = max(a.count, i+1)
	return &a.pages.Edit(i/slotPage, o)[i%slotPage]
}

// Len returns the number of slots.
func (a *RefArray) Len() int { return a.count }
