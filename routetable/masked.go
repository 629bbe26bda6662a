package routetable

import (
	"strings"

	"github.com/fingerpost/fingerpost/routetable/internal/address"
)

// IsMasked reports whether the userinfo of an address is the "***" of [MaskUserinfo].
func IsMasked(text string) bool {
	before, after, found := strings.Cut(text, address.Mask+"@")
	return found && MaskUserinfo(before+"user@"+after) == text
}

// FirstMasked returns the first route whose address [IsMasked], or nil. It decodes no other route.
func (f *File) FirstMasked() *Route {
	for i := range f.Routes {
		if IsMasked(f.Routes[i].Address) {
			return &f.Routes[i]
		}
	}
	for _, rec := range f.records {
		if IsMasked(rec.address()) {
			return decodeRecord(rec, 0)
		}
	}
	return nil
}

// Unmask returns a file in which the routes outside the scope have the logins that they have in s. The scope's
// operator sees them masked, and can thus load a table that it has stored. The scope may be nil.
func (sc *Scope) Unmask(f *File, s *Snapshot) *File {
	if sc == nil || f.FirstMasked() == nil {
		return f
	}
	type seen struct{ pattern, address string }
	hidden := map[seen][]string{}
	for r := range s.Routes() {
		if masked := MaskUserinfo(r.Address); masked != r.Address && !sc.Covers(r.Pattern) {
			hidden[seen{r.Pattern, masked}] = append(hidden[seen{r.Pattern, masked}], r.Address)
		}
	}
	whole := &File{Match: f.Match, HasMatch: f.HasMatch}
	for r := range f.All() {
		route, key := *r, seen{r.Pattern, r.Address}
		if addresses := hidden[key]; len(addresses) > 0 {
			route.Address, hidden[key] = addresses[0], addresses[1:]
		}
		whole.Routes = append(whole.Routes, route)
	}
	return whole
}
