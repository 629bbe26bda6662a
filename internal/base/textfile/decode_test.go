package textfile

import (
	"strings"
	"testing"
)

func TestToUTF8(t *testing.T) {
	for _, c := range []struct{ name, data, want, err string }{
		{name: "an empty file stays empty"},
		{name: "a mark is removed", data: "\ufeffpw\r\n", want: "pw\r\n"},
		{name: "so are the marks of joined files", data: "\ufeffa\n\ufeff\ufeffb\n", want: "a\nb\n"},
		{name: "UTF-16LE is converted", data: "\xff\xfep\x00\xe4\x00\n\x00", want: "pä\n"},
		{name: "UTF-16BE is converted", data: "\xfe\xff\x00p\xd8\x3d\xde\x00", want: "p😀"},
		{name: "a lone CR ends a line of PEM", data: "-----BEGIN A-----\rx\r", want: "-----BEGIN A-----\nx\n"},
		{name: "a comment in Latin-1 does not hide PEM", data: "\ufeff-----BEGIN A-----\n\xfc", want: "-----BEGIN A-----\n\xfc"},
		{name: "a bundle may have a part in UTF-16", data: "-----BEGIN A-----\n\xff\xfe-\x00B\x00\n\x00", want: "-----BEGIN A-----\n-B\n"},
		{name: "a password keeps a lone CR", data: "a\rb\n", want: "a\rb\n"},
		{name: "a password keeps an inner mark and spaces", data: " a\ufeffb ", want: " a\ufeffb "},
		{name: "a password in Latin-1 keeps its bytes", data: "p\xe4ss\n", want: "p\xe4ss\n"},
		{name: "so does one that only begins like UTF-16", data: "\xff\xfeabc", want: "\xff\xfeabc"},
		{name: "DER keeps its bytes", data: "\x30\x82\x04\x00\x02\x01\r\x30", want: "\x30\x82\x04\x00\x02\x01\r\x30"},
		{name: "UTF-16 without a mark is refused", data: "p\x00w\x00", err: "without a byte order mark"},
		{name: "UTF-32 is refused", data: "\xff\xfe\x00\x00p\x00\x00\x00", err: "UTF-32"},
		{name: "UTF-16 that is cut is refused", data: "\xff\xfea\x00b\x00c\x00d\x00e\x00f\x00g", err: "half a character"},
	} {
		got, err := ToUTF8([]byte(c.data))
		if string(got) != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		if (err == nil) != (c.err == "") || (err != nil && !strings.Contains(err.Error(), c.err)) {
			t.Errorf("%s: got the error %v, want %q", c.name, err, c.err)
		}
	}
}
