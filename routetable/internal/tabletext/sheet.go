package tabletext

import (
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/routetable/internal/ascending"
)

// sheet is the text of a table file, split at its routes, so that an edit of one route leaves every
// other byte unchanged.
type sheet struct {
	pieces []piece // the pieces in order; together they are the text
	eol    string  // "\n" or "\r\n"
	cut    bool    // the text lacked a final line break, which was added to the last piece

	// A YAML list in brackets has commas between its items. The list is inline if the items are not
	// on lines of their own. The pieces are then the text before the first item, the items, and the
	// text after the last item, and seps holds the texts between the items.
	commas, lastComma bool
	inline            bool
	seps              []string

	hole      int    // the piece before which routes are inserted if the text has none
	holeStyle *piece // the style for routes that are inserted at hole

	match *match // nil if the text states no match mode
	first int    // the piece before which a match mode is inserted, or -1

	routes int // the offset just after "routes:" if the list has dashes; otherwise 0
}

// piece is a route, or the text between routes.
type piece struct {
	text  string // the whole lines of a piece that is not a route
	route *Row   // the route as it was read; nil if the piece is not a route

	// For a route, these four fields together are its lines.
	lead string // the comment lines above the route
	pre  string // the text on the first line before the route
	item string
	post string // a comma, a comment, the line break

	shape       shape
	fields      []field // ordered as in the text
	open, close int     // the offsets in item just after "{" and at "}" of a flow mapping
}

// shape is how a route is written.
type shape uint8

const (
	arrowRoute shape = iota
	flowRoute        // {pattern: a, address: h}
	blockRoute       // one line for each key
)

// field holds the offsets of the pattern, the address or a column within a piece's item.
type field struct {
	name             string
	from             int // the end of the previous field
	key, keyEnd      int
	value, end       int // equal if the field has no value
	lineFrom, lineTo int // the field's lines, in a block route
}

// match locates the word after "match:" within a piece.
type match struct{ piece, from, to int }

// slot is a route of the result. It is either a route of the sheet or a new route.
type slot struct {
	route *Row
	was   int  // the index of the route's piece; -1 for a new route
	stay  bool // the route keeps its place
}

// plan matches each wanted route to a route of the sheet, and decides which routes stay in place:
// as many of each order as possible. Every other route goes after the route that it follows in the
// table.
func (s *sheet) plan(wanted []Row) []slot {
	pieceOf := make(map[rowKey]int, len(s.pieces))
	for i := range s.pieces {
		if r := s.pieces[i].route; r != nil {
			if _, twice := pieceOf[keyOf(r)]; !twice {
				pieceOf[keyOf(r)] = i
			}
		}
	}
	slots := make([]slot, len(wanted))
	left := map[string][]int{} // the pieces of removed routes, keyed by pattern
	taken := make(map[int]bool, len(wanted))
	for j := range wanted {
		r := &wanted[j]
		slots[j] = slot{route: r, was: -1}
		if i, ok := pieceOf[keyOf(r)]; ok {
			slots[j].was = i
			taken[i] = true
		}
	}
	for _, i := range slices.Sorted(maps.Values(pieceOf)) {
		if !taken[i] {
			p := s.pieces[i].route.Pattern
			left[p] = append(left[p], i)
		}
	}
	// A route with a changed address is a new route to the table, but the same route to a reader of
	// the file.
	replaced := map[int]bool{}
	for j := range slots {
		if p := slots[j].route.Pattern; slots[j].was < 0 && len(left[p]) > 0 {
			slots[j].was = left[p][0]
			left[p] = left[p][1:]
			replaced[j] = true
		}
	}
	for at := 0; at < len(slots); {
		end := at
		for end < len(slots) && slots[end].route.Order == slots[at].route.Order {
			end++
		}
		markStaying(slots[at:end])
		at = end
	}
	for j := range replaced {
		if !slots[j].stay {
			slots[j].was = -1
		}
	}
	return s.repeated(ordered(slots), pieceOf)
}

// repeated restores the duplicate routes that the table ignored. A duplicate stays as long as its
// first occurrence is unchanged.
func (s *sheet) repeated(slots []slot, pieceOf map[rowKey]int) []slot {
	same := map[int]bool{}
	for _, sl := range slots {
		if sl.stay && sameText(s.pieces[sl.was].route, sl.route) {
			same[sl.was] = true
		}
	}
	var again []int
	for i := range s.pieces {
		if r := s.pieces[i].route; r != nil {
			if first := pieceOf[keyOf(r)]; first != i && same[first] {
				again = append(again, i)
			}
		}
	}
	if len(again) == 0 {
		return slots
	}
	list := make([]slot, 0, len(slots)+len(again))
	for _, sl := range slots {
		for sl.stay && len(again) > 0 && again[0] < sl.was {
			list = append(list, slot{route: s.pieces[again[0]].route, was: again[0], stay: true})
			again = again[1:]
		}
		list = append(list, sl)
	}
	for _, i := range again {
		list = append(list, slot{route: s.pieces[i].route, was: i, stay: true})
	}
	return list
}

// markStaying sets stay on a longest sequence of slots whose pieces ascend.
func markStaying(slots []slot) {
	var old []*slot
	for j := range slots {
		if slots[j].was >= 0 {
			old = append(old, &slots[j])
		}
	}
	for _, s := range ascending.LongestRun(old, func(a, b *slot) int { return a.was - b.was }) {
		s.stay = true
	}
}

// ordered sorts slots into text order. Slots that stay keep their old order. Any other slot goes
// after its predecessor in the table if that has the same order column, and otherwise before its
// successor.
func ordered(slots []slot) []slot {
	var stay []int
	for j := range slots {
		if slots[j].stay {
			stay = append(stay, j)
		}
	}
	slices.SortFunc(stay, func(a, b int) int { return slots[a].was - slots[b].was })
	next := make([]int, len(slots)+1) // a ring through the end, which is len(slots)
	prev := make([]int, len(slots)+1)
	at := len(slots)
	link := func(j, behind int) {
		next[j] = next[behind]
		prev[j] = behind
		prev[next[j]] = j
		next[behind] = j
	}
	next[at] = at
	prev[at] = at
	for _, j := range stay {
		link(j, at)
		at = j
	}
	// The next slot of the same order that stays.
	following := make([]int, len(slots))
	for j, f := len(slots)-1, -1; j >= 0; j-- {
		if j+1 < len(slots) && slots[j+1].route.Order != slots[j].route.Order {
			f = -1
		}
		following[j] = f
		if slots[j].stay {
			f = j
		}
	}
	for j := range slots {
		switch {
		case slots[j].stay:
		case j > 0 && slots[j-1].route.Order == slots[j].route.Order:
			link(j, j-1)
		case following[j] >= 0:
			link(j, prev[following[j]])
		case j > 0:
			link(j, j-1)
		default:
			link(j, len(slots))
		}
	}
	list := make([]slot, 0, len(slots))
	for j := next[len(slots)]; j != len(slots); j = next[j] {
		list = append(list, slots[j])
	}
	return list
}

// place returns a piece for every slot: the old piece, a changed piece, or a new piece in the style
// of a neighbour.
func (s *sheet) place(slots []slot, n *notation) ([]piece, bool) {
	list := make([]piece, len(slots))
	near := -1
	column := -1
	for j, sl := range slots {
		if sl.was >= 0 {
			near = sl.was
			p := s.pieces[sl.was]
			if !sameText(p.route, sl.route) {
				var ok bool
				p, ok = p.changed(sl.route, n)
				if !ok {
					return nil, false
				}
			}
			list[j] = p
			continue
		}
		style := s.holeStyle
		if near < 0 {
			for k := j + 1; k < len(slots) && near < 0; k++ {
				near = slots[k].was
			}
			for i := 0; i < len(s.pieces) && near < 0; i++ {
				if s.pieces[i].route != nil {
					near = i
				}
			}
		}
		if near >= 0 {
			style = &s.pieces[near]
		}
		if column < 0 {
			column = s.addressColumn()
		}
		list[j] = style.fresh(sl.route, column, n)
	}
	return list, true
}

// newSheet returns a sheet that holds the text as one piece, which ends with a line break.
func newSheet(text string) *sheet {
	s := &sheet{eol: LineBreak(text), first: -1}
	if text != "" && !strings.HasSuffix(text, "\n") {
		s.cut = true
		text += s.eol
	}
	s.pieces = []piece{{text: text}}
	return s
}

// LineBreak returns the line break that a text uses.
func LineBreak(text string) string {
	if i := strings.IndexByte(text, '\n'); i > 0 && text[i-1] == '\r' {
		return "\r\n"
	}
	return "\n"
}

func (p *piece) size() int {
	return len(p.text) + len(p.lead) + len(p.pre) + len(p.item) + len(p.post)
}

// findWord records that the match mode is the text between two offsets.
func (s *sheet) findWord(from, to int) {
	begin := 0
	for i := range s.pieces {
		end := begin + s.pieces[i].size()
		if begin <= from && to <= end && s.pieces[i].route == nil {
			s.match = &match{i, from - begin, to - begin}
			return
		}
		begin = end
	}
}

// insert writes text at an offset that is in no route.
func (s *sheet) insert(at int, text string) {
	begin := 0
	for i := range s.pieces {
		p := &s.pieces[i]
		end := begin + p.size()
		if at <= end {
			if p.route == nil {
				p.text = p.text[:at-begin] + text + p.text[at-begin:]
			}
			return
		}
		begin = end
	}
}

// splitAt makes an offset that is in no route the place where a match mode goes.
func (s *sheet) splitAt(at int) {
	begin := 0
	for i := range s.pieces {
		p := &s.pieces[i]
		end := begin + p.size()
		switch {
		case at == begin:
			s.first = i
			return
		case at < end && p.route == nil:
			text := p.text
			p.text = text[:at-begin]
			s.pieces = slices.Insert(s.pieces, i+1, piece{text: text[at-begin:]})
			if s.hole > i {
				s.hole++
			}
			s.first = i + 1
			return
		}
		begin = end
	}
}
