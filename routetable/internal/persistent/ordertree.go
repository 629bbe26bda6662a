package persistent

import "slices"

// OrderTree is a copy-on-write B+ tree that keeps the routes in table order. Its leaves hold no
// pointers.
type OrderTree struct{ root *orderNode }

// OrderKey sorts routes by Order, then Pos, then Slot.
type OrderKey struct {
	Pos   int64
	Order int32
	Slot  uint32
}

func (a OrderKey) less(b OrderKey) bool {
	if a.Order != b.Order {
		return a.Order < b.Order
	}
	if a.Pos != b.Pos {
		return a.Pos < b.Pos
	}
	return a.Slot < b.Slot
}

type orderNode struct {
	owner    Owner
	count    int          // the number of keys in the subtree
	keys     []OrderKey   // a lower bound of each child's keys, in an inner node
	children []*orderNode // nil in a leaf
}

const (
	maxOrderLeaf     = 64
	maxOrderChildren = 32
)

func (n *orderNode) own(o Owner) *orderNode {
	if n.owner == o {
		return n
	}
	fresh := &orderNode{owner: o, count: n.count}
	fresh.keys = append(make([]OrderKey, 0, len(n.keys)+4), n.keys...)
	if n.children != nil {
		fresh.children = append(make([]*orderNode, 0, len(n.children)+1), n.children...)
	}
	return fresh
}

// child returns the index of the child that k belongs in.
func (n *orderNode) child(k OrderKey) int {
	i := n.search(k)
	if i == len(n.keys) || k.less(n.keys[i]) {
		i--
	}
	return max(i, 0)
}

// search returns the index of the first key that is not less than k.
func (n *orderNode) search(k OrderKey) int {
	lo := 0
	hi := len(n.keys)
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if n.keys[mid].less(k) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// Add inserts a key that is not in the tree.
func (t *OrderTree) Add(k OrderKey, o Owner) {
	if t.root == nil {
		t.root = &orderNode{owner: o}
	}
	root, right := t.root.add(k, o)
	if right != nil {
		root = &orderNode{
			owner:    o,
			count:    root.count + right.count,
			keys:     []OrderKey{root.keys[0], right.keys[0]},
			children: []*orderNode{root, right},
		}
	}
	t.root = root
}

// add returns the node with k, and a right neighbour where it had to be split.
func (n *orderNode) add(k OrderKey, o Owner) (left, right *orderNode) {
	n = n.own(o)
	n.count++
	if n.children == nil {
		i := n.search(k)
		n.keys = append(n.keys, OrderKey{})
		copy(n.keys[i+1:], n.keys[i:])
		n.keys[i] = k
		if len(n.keys) <= maxOrderLeaf {
			return n, nil
		}
		return n.split(i, o)
	}
	i := n.child(k)
	if k.less(n.keys[i]) {
		n.keys[i] = k
	}
	child, more := n.children[i].add(k, o)
	n.children[i] = child
	if more == nil {
		return n, nil
	}
	n.keys = append(n.keys, OrderKey{})
	n.children = append(n.children, nil)
	copy(n.keys[i+2:], n.keys[i+1:])
	copy(n.children[i+2:], n.children[i+1:])
	n.keys[i+1] = more.keys[0]
	n.children[i+1] = more
	if len(n.children) <= maxOrderChildren {
		return n, nil
	}
	return n.split(i+1, o)
}

// split halves a full node. After an append it splits near the end, so that a loaded table has full
// pages.
func (n *orderNode) split(last int, o Owner) (left, right *orderNode) {
	at := len(n.keys) / 2
	if last == len(n.keys)-1 {
		at = len(n.keys) - 1
	}
	right = &orderNode{owner: o, keys: append(make([]OrderKey, 0, len(n.keys)-at+8), n.keys[at:]...)}
	n.keys = append(make([]OrderKey, 0, at), n.keys[:at]...)
	if n.children == nil {
		right.count = len(right.keys)
	} else {
		right.children = append(make([]*orderNode, 0, len(n.children)-at+8), n.children[at:]...)
		n.children = append(make([]*orderNode, 0, at), n.children[:at]...)
		for _, child := range right.children {
			right.count += child.count
		}
	}
	n.count -= right.count
	return n, right
}

// Merge returns keys and the keys of the tree, sorted. It reports false if two have the same order
// and position.
func (t *OrderTree) Merge(keys []OrderKey) (all []OrderKey, ok bool) {
	t.Each(0, func(k OrderKey) bool { keys = append(keys, k); return true })
	compare := func(a, b OrderKey) int {
		switch {
		case a.less(b):
			return -1
		case b.less(a):
			return 1
		}
		return 0
	}
	if !slices.IsSortedFunc(keys, compare) {
		slices.SortFunc(keys, compare)
	}
	for i := 1; i < len(keys); i++ {
		if keys[i].Order == keys[i-1].Order && keys[i].Pos == keys[i-1].Pos {
			return nil, false
		}
	}
	return keys, true
}

// Fill replaces the contents of the tree by sorted keys, in full pages.
func (t *OrderTree) Fill(keys []OrderKey, o Owner) {
	var level []*orderNode
	for len(keys) > 0 {
		n := min(len(keys), maxOrderLeaf)
		level = append(level, &orderNode{owner: o, count: n, keys: slices.Clone(keys[:n])})
		keys = keys[n:]
	}
	for len(level) > 1 {
		var above []*orderNode
		for len(level) > 0 {
			n := min(len(level), maxOrderChildren)
			x := &orderNode{owner: o, children: slices.Clone(level[:n])}
			for _, child := range x.children {
				x.keys = append(x.keys, child.keys[0])
				x.count += child.count
			}
			above = append(above, x)
			level = level[n:]
		}
		level = above
	}
	t.root = nil
	if len(level) > 0 {
		t.root = level[0]
	}
}

// Remove removes a key that is in the tree.
func (t *OrderTree) Remove(k OrderKey, o Owner) {
	t.root = t.root.remove(k, o)
	for t.root != nil && len(t.root.children) == 1 {
		t.root = t.root.children[0]
	}
}

// remove returns the node without k, or nil if it is then empty. Nodes are never merged, because
// routes come and go at random.
func (n *orderNode) remove(k OrderKey, o Owner) *orderNode {
	if n.count == 1 {
		return nil
	}
	n = n.own(o)
	n.count--
	if n.children == nil {
		i := n.search(k)
		n.keys = append(n.keys[:i], n.keys[i+1:]...)
		return n
	}
	i := n.child(k)
	if child := n.children[i].remove(k, o); child != nil {
		n.children[i] = child
	} else {
		n.keys = append(n.keys[:i], n.keys[i+1:]...)
		n.children = append(n.children[:i], n.children[i+1:]...)
	}
	return n
}

// Each yields the keys in order, skipping the first from.
func (t *OrderTree) Each(from int, yield func(OrderKey) bool) {
	if t.root != nil {
		t.root.each(from, yield)
	}
}

func (n *orderNode) each(from int, yield func(OrderKey) bool) bool {
	if n.children == nil {
		for _, k := range n.keys[min(from, len(n.keys)):] {
			if !yield(k) {
				return false
			}
		}
		return true
	}
	for _, child := range n.children {
		if from >= child.count {
			from -= child.count
			continue
		}
		if !child.each(from, yield) {
			return false
		}
		from = 0
	}
	return true
}

// Rank returns the number of keys less than k.
func (t *OrderTree) Rank(k OrderKey) int {
	rank := 0
	for n := t.root; n != nil; {
		if n.children == nil {
			return rank + n.search(k)
		}
		i := n.child(k)
		for _, child := range n.children[:i] {
			rank += child.count
		}
		n = n.children[i]
	}
	return rank
}

// Len returns the number of keys.
func (t *OrderTree) Len() int {
	if t.root == nil {
		return 0
	}
	return t.root.count
}

// Around returns the neighbours of k, which need not be in the tree.
func (t *OrderTree) Around(k OrderKey) (before, after OrderKey, hasBefore, hasAfter bool) {
	at := t.Rank(k)
	from := max(at-1, 0)
	t.Each(from, func(o OrderKey) bool {
		switch {
		case o.less(k):
			before = o
			hasBefore = true
		case k.less(o):
			after = o
			hasAfter = true
			return false
		}
		return true
	})
	return before, after, hasBefore, hasAfter
}
