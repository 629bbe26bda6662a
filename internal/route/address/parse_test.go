package address

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestParseHopCanonicalText(t *testing.T) {
	for _, c := range []struct{ text, want, key string }{
		{"5.6.7.8:1234", "amqp://5.6.7.8:1234", ""},
		{"HOST", "amqp://host", ""},
		{"AMQPS://Host:5671/Q", "amqps://host/Q", ""},
		{"amqps://h:5672", "amqps://h:5672", ""},
		{"h/", "amqp://h/", ""},
		{"[::1]:05672/q", "amqp://[::1]/q", ""},
		{"u:p%40@h/q", "amqp://***@h/q", `amqp://"u":"p@"@h/q`},
		{"u@h", "amqp://***@h", `amqp://"u"@h`},
		{"TOPIC:Orders", "topic:Orders", ""},
		{"web:5672", "web:5672", ""},
		{"null", "null", ""},
		{"admin:", "admin:", ""},
	} {
		h, err := ParseHop(c.text)
		if err != nil {
			t.Errorf("%s: %v", c.text, err)
			continue
		}
		if c.key == "" {
			c.key = c.want
		}
		if h.Text != c.want || h.Key != c.key {
			t.Errorf("%s: got %s and %s", c.text, h.Text, h.Key)
		}
	}
	for _, text := range []string{"~h", "http://h/q", "h:70000", "", "u:p/w@h"} {
		if h, err := ParseHop(text); err == nil {
			t.Errorf("%s: got %s", text, h.Text)
		}
	}
}

func TestMaskUserinfo(t *testing.T) {
	for _, c := range [][2]string{
		{"amqp://u:p@h/q", "amqp://***@h/q"}, {"u:p@h", "***@h"}, {"amqp://h/a@b", "amqp://h/a@b"}, {"amqp://u:p/w@h", "amqp://***@h"},
		{"amqp://$1@h", "amqp://***@h"}, {"relay:d/x@y", "relay:d/x@y"}, {"h:5672/a@b", "h:5672/a@b"}, {"", ""},
	} {
		if got := MaskUserinfo(c[0]); got != c[1] {
			t.Errorf("%s: got %s, want %s", c[0], got, c[1])
		}
	}
}

// TestParsePlain holds the quick reader of usual addresses to the one that takes all.
func TestParsePlain(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	plain := 0
	for range 50_000 {
		text := []byte("amqp://")
		for range rnd.IntN(12) {
			text = append(text, "ab9.-:/5672~@[]%A"[rnd.IntN(17)])
		}
		var quick, whole Parsed
		if !quick.parsePlain(string(text)) {
			continue
		}
		plain++
		if err := whole.parseURL(string(text)); err != nil || whole != quick {
			t.Fatalf("%q: got %+v, want %+v, %v", text, quick, whole, err)
		}
	}
	if plain < 1000 {
		t.Errorf("%d of the addresses are plain", plain)
	}
}

func FuzzParseHop(f *testing.F) {
	for _, s := range []string{"5.6.7.8:1234", "amqps://u:p%40@[::1]:5/q?x#y", "topic:a", "null", "~h", "u%zz@h", "AMQP://H", "[::1]x:5"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		MaskUserinfo(text)
		h, err := ParseHop(text)
		if err != nil {
			return
		}
		if h.HasUser {
			if !strings.Contains(h.Text, Mask+"@") {
				t.Fatalf("%q shows its userinfo: %q", text, h.Text)
			}
			return
		}
		again, err := ParseHop(h.Text)
		if err != nil {
			t.Fatalf("%q is shown as %q, which does not parse: %v", text, h.Text, err)
		}
		if again.Text != h.Text || again.Key != h.Key || again.Name != h.Name {
			t.Fatalf("%q parsed again is %+v, want the text, key and name of %+v", text, again, h)
		}
		if again.Host != h.Host || again.Port != h.Port {
			t.Fatalf("%q parsed again has the host %q and the port %v, want %q and %v", text, again.Host, again.Port, h.Host, h.Port)
		}
	})
}

func TestEverySchemeIsRecognised(t *testing.T) {
	for _, want := range Schemes() {
		if got, ok := ReservedScheme(strings.ToUpper(want) + ":x"); !ok || got != want {
			t.Errorf("%s: got %q, %v", want, got, ok)
		}
		if got, ok := ReservedScheme(want + "x:x"); ok {
			t.Errorf("%sx is taken for %q", want, got)
		}
	}
}
