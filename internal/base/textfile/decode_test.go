package textfile

import "testing"

func TestDecode(t *testing.T) {
	for _, c := range []struct{ name, data, want string }{
		{name: "an empty file stays empty"},
		{name: "a mark is removed", data: "\ufeffpw\r\n", want: "pw\r\n"},
		{name: "so are the marks of joined files", data: "\ufeffa\n\ufeff\ufeffb\n", want: "a\nb\n"},
		{name: "UTF-16LE is converted", data: "\xff\xfep\x00\xe4\x00\n\x00", want: "pä\n"},
		{name: "UTF-16BE is converted", data: "\xfe\xff\x00p\xd8\x3d\xde\x00", want: "p😀"},
		{name: "a comment in Latin-1 does not hide PEM", data: "\ufeff-----BEGIN A-----\n\xfc", want: "-----BEGIN A-----\n\xfc"},
		{name: "a password keeps a lone CR", data: "a\rb\n", want: "a\rb\n"},
		{name: "a password keeps an inner mark and spaces", data: " a\ufeffb ", want: " a\ufeffb "},
		{name: "a password in Latin-1 keeps its bytes", data: "p\xe4ss\n", want: "p\xe4ss\n"},
		{name: "DER keeps its bytes", data: "\x30\x82\x04\x00\x02\x01\r\x30", want: "\x30\x82\x04\x00\x02\x01\r\x30"},
	} {
		got := Decode([]byte(c.data))
		if string(got) != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
