package wire

import "testing"

func TestNames(t *testing.T) {
	for name, want := range map[string]string{
		"foo": "foo", "/c": "c", "c/": "c", "//localhost/c": "c", "ws://h:1/c": "c", "ws://h:1/a/b/": "a/b", "a/b": "a/b", "ws://h:1": "", "": "", "://": "",
	} {
		if got := CleanName(name); got != want {
			t.Errorf("%q is %q, want %q", name, got, want)
		}
	}
	for name, want := range map[string]string{"foo": ".", "foo.org": "org", "a.b.c": "b.c", "a.": ".", "a@ws://127.0.0.1:1": ".", "a.b@ws://127.0.0.1:1": "b"} {
		if got := TenantOf(name); got != want {
			t.Errorf("the tenant of %q is %q, want %q", name, got, want)
		}
	}
	for name, want := range map[string]bool{"foo": true, "123": false, "": false, NewAnonymousName(): false, "0123456789abcdef0123456789abcdef0123": true, "12a": true} {
		if got := IsNamed(name); got != want {
			t.Errorf("%q is named: %v, want %v", name, got, want)
		}
	}
}
