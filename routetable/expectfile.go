package routetable

import (
	"bufio"
	"fmt"
	"io"
)

// Test returns the file's expect tests that fail. They are checked against the routes of the file or,
// if onto is not nil, against the configured routes of onto with the file merged into them. Learned
// routes never count, so the result does not depend on who is attached. Neither f nor onto changes.
func (f *File) Test(onto *Snapshot) ([]ExpectFailure, error) {
	if len(f.Expect) == 0 {
		return nil, nil
	}
	t, load := New(), f.Op(LoadMerge)
	load.chunks = nil // The table that loads the file in earnest takes over its memory.
	if onto != nil {
		base := Op{Verb: VerbLoad, records: []record{}, Match: onto.match, SetMatch: true}
		known := newFinder(onto)
		for rec := range onto.records {
			// A member of a cluster may have a route twice: from its own file, and from the shared table.
			isRepeated := onto.follows && !Shared(rec.origin()) && known.findRecord(rec.pattern(), rec.address(), rec.keyHash(), OriginOperator) != nil
			if Configured(rec.origin()) && !isRepeated {
				base.records = append(base.records, rec)
			}
		}
		if _, err := t.Apply(base); err != nil {
			return nil, err
		}
	}
	if _, err := t.Apply(load); err != nil {
		return nil, err
	}
	return CheckExpect(t.Snapshot(), f.Expect), nil
}

// String is the failure in a line for people.
func (x ExpectFailure) String() string {
	s := "expect test failed: " + shown(x.Msg)
	if x.Expect.Line > 0 {
		s = fmt.Sprintf("line %d: %s", x.Expect.Line, s)
	}
	return s
}

// WriteExpect writes each expect test on a line of its own, in the arrow form. It can follow [File.WriteRows].
func (f *File) WriteExpect(w io.Writer) error {
	b := bufio.NewWriter(w)
	for i := range f.Expect {
		b.WriteString(arrowExpectText(&f.Expect[i]) + "\n")
	}
	return b.Flush()
}
