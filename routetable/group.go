package routetable

// Group holds the matching routes of one pattern and one pick. Its Matches may be shared with the
// table, and must not be changed.
type Group struct {
	Pattern  string
	Pick     Pick
	Balance  Balance // for pick any; the group's first route decides
	HashKey  string  // for balance hash, and then never empty
	Fallback bool
	Number   int // from 1, in table order of one lookup
	Matches  []Match
}

// Match is a route whose pattern fits an address, with its address expanded.
type Match struct {
	Route    *Route
	Result   string   // the raw expansion
	Captures []string // only Explain fills it
	Hop      *Hop     // nil if there is a Problem
	Problem  string   // why Result is not usable; a node counts such a route, and treats it as not matching
}
