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
