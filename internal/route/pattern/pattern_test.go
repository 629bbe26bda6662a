package pattern

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/gobwas/glob"
	"pgregory.net/rapid"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/race"
	"github.com/fingerpost/fingerpost/internal/route/address"
)

// naiveWild matches Messenger's wildcards by plain recursion: each takes the longest run that lets the rest match.
func naiveWild(p, s string) (captures []string, ok bool) {
	return naiveRest(p, s, map[[2]int]bool{})
}

// naiveRest matches the rest of a pattern. failed records the lengths of p and s at which a wildcard did
// not match. Without it, consecutive wildcards take exponential time.
func naiveRest(p, s string, failed map[[2]int]bool) (captures []string, ok bool) {
	if p == "" {
		return nil, s == ""
	}
	switch {
	case p[0] == '*' || p[0] == '%':
		at := [2]int{len(p), len(s)}
		if failed[at] {
			return nil, false
		}
		end := len(s)
		if p[0] == '%' {
			if i := strings.IndexByte(s, '/'); i >= 0 {
				end = i
			}
		}
		for n := end; n >= 0; n-- {
			if rest, ok := naiveRest(p[1:], s[n:], failed); ok {
				return append([]string{s[:n]}, rest...), true
			}
		}
		failed[at] = true
		return nil, false
	case p[0] == '\\' && len(p) > 1 && strings.IndexByte(`*%\`, p[1]) >= 0:
		p = p[1:]
	}
	if s == "" || s[0] != p[0] {
		return nil, false
	}
	return naiveRest(p[1:], s[1:], failed)
}

// naiveTopic is Rembus's own way: a regular expression, and no captured part with "@".
func naiveTopic(p, s string) (captures []string, ok bool) {
	if p == "topic:*" {
		if !strings.HasPrefix(s, TopicPrefix) {
			return nil, false
		}
		return []string{s[len(TopicPrefix):]}, true
	}
	expr := regexp.QuoteMeta(p)
	expr = strings.ReplaceAll(expr, `\*\*`, `(.*)`)
	expr = strings.ReplaceAll(expr, `\*`, `([^/]+)`)
	m := regexp.MustCompile(`(?s)\A` + expr + `\z`).FindStringSubmatch(s)
	if m == nil || p != "topic:**" && !strings.Contains(s, "/") {
		return nil, false
	}
	for _, c := range m[1:] {
		if strings.Contains(c, "@") {
			return nil, false
		}
	}
	return m[1:], true
}

func captures(p *Pattern, s string) []string {
	ends := p.Capture(nil, s)
	var out []string
	for i := 0; i < len(ends); i += 2 {
		out = append(out, s[ends[i]:ends[i+1]])
	}
	return out
}

func checkWild(t interface{ Fatalf(string, ...any) }, text, s string, naive func(p, s string) ([]string, bool)) {
	p, err := Compile(text)
	if err != nil {
		t.Fatalf("pattern %q: %v", text, err)
	}
	want, ok := naive(text, s)
	if MinPrefix(s) > 0 && len(p.Forms) > 0 && len(p.Forms[0].Prefix) < MinPrefix(s) {
		ok = false
	}
	if got := p.Match(s); got != ok {
		t.Fatalf("pattern %q address %q: got %v, want %v", text, s, got, ok)
	}
	if got := captures(p, s); ok && len(p.Forms) > 0 && !slices.Equal(got, want) {
		t.Fatalf("pattern %q address %q: got %q, want %q", text, s, got, want)
	}
}

func TestWildAgainstNaive(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringOfN(rapid.SampledFrom([]rune(`ab/*%\`)), 0, 10, -1).Draw(t, "pattern")
		s := rapid.StringOfN(rapid.SampledFrom([]rune(`aab/*%\`)), 0, 14, -1).Draw(t, "address")
		checkWild(t, text, s, naiveWild)
	})
}

// TestWildExhaustive runs every short pattern and every short address of a few letters.
func TestWildExhaustive(t *testing.T) {
	texts := words(`a/*%`, 6)
	addresses := words(`a/`, 7)
	if race.Enabled { // nothing here runs at once
		texts, addresses = words(`a/*%`, 5), words(`a/`, 6)
	}
	for _, text := range texts {
		for _, s := range addresses {
			checkWild(t, text, s, naiveWild)
		}
	}
}

// words lists all words over the letters, up to length n.
func words(letters string, n int) []string {
	all, last := []string{""}, []string{""}
	for range n {
		var next []string
		for _, w := range last {
			for _, c := range letters {
				next = append(next, w+string(c))
			}
		}
		all, last = append(all, next...), next
	}
	return all
}

func TestTopicAgainstNaive(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := "topic:" + rapid.StringOfN(rapid.SampledFrom([]rune(`ab/**@`)), 0, 10, -1).Draw(t, "pattern")
		s := "topic:" + rapid.StringOfN(rapid.SampledFrom([]rune(`aab//@`)), 0, 14, -1).Draw(t, "address")
		if !strings.Contains(text, "*") {
			t.Skip()
		}
		checkWild(t, text, s, naiveTopic)
	})
}

func TestTopicPatterns(t *testing.T) {
	for _, c := range []struct {
		pattern  string
		yes, not []string
	}{
		{"a/*/c", []string{"a/b/c"}, []string{"a/x/y/c", "a//c", "a/@b/c", "a/c"}},
		{"a/**", []string{"a/b", "a/b/c", "a/"}, []string{"a"}},
		{"**/c", []string{"b/c", "a/b/c"}, []string{"c"}},
		{"a/**/c", []string{"a/b/c", "a/x/y/c", "a//c"}, []string{"a/c", "ac", "axyzc"}},
		{"**", []string{"x", "x/y"}, []string{"a/@b"}},
		{"*", []string{"x", "x/y", "@x"}, nil},
		{"*/*", []string{"x/y"}, []string{"x", "x/y/z"}},
		{"a/b.c/*", []string{"a/b.c/d"}, []string{"a/bxc/d"}},
		{"a*", nil, []string{"ab"}},
		{"a*/c", []string{"ab/c"}, []string{"a/c"}},
		{"a/%/c", []string{"a/%/c"}, []string{"a/b/c"}},
	} {
		p, err := Compile("topic:" + c.pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range c.yes {
			if !p.Match("topic:" + s) {
				t.Errorf("%s does not match %s", c.pattern, s)
			}
		}
		for _, s := range c.not {
			if p.Match("topic:" + s) {
				t.Errorf("%s matches %s", c.pattern, s)
			}
		}
	}
}

// naiveGlob matches a glob by recursion over its runes.
func naiveGlob(p, s string) bool {
	alternatives, rest, ok := cutBraces(p)
	if ok {
		for _, a := range alternatives {
			if naiveGlob(a+rest, s) {
				return true
			}
		}
		return false
	}
	if p == "" {
		return s == ""
	}
	c, n := utf8.DecodeRuneInString(s)
	switch p[0] {
	case '*':
		tail, slash := strings.CutPrefix(p[1:], "*")
		for i := 0; i <= len(s); {
			if naiveGlob(tail, s[i:]) {
				return true
			}
			if i == len(s) || !slash && s[i] == '/' {
				return false
			}
			_, n := utf8.DecodeRuneInString(s[i:])
			i += n
		}
		return false
	case '?':
		return n > 0 && c != '/' && naiveGlob(p[1:], s[n:])
	case '\\':
		p = p[1:]
	}
	pc, pn := utf8.DecodeRuneInString(p)
	return n > 0 && pc == c && naiveGlob(p[pn:], s[n:])
}

// cutBraces takes apart a pattern that begins with a group. Stars of different alternatives are kept apart by the caller's recursion.
func cutBraces(p string) (alternatives []string, rest string, ok bool) {
	if !strings.HasPrefix(p, "{") {
		return nil, "", false
	}
	depth, start := 0, 1
	for i := 0; i < len(p); i++ {
		switch p[i] {
		case '\\':
			i++
		case '{':
			depth++
		case '}':
			if depth--; depth == 0 {
				return append(alternatives, p[start:i]), p[i+1:], true
			}
		case ',':
			if depth == 1 {
				alternatives = append(alternatives, p[start:i])
				start = i + 1
			}
		}
	}
	return nil, "", false
}

func TestGlobAgainstNaive(t *testing.T) {
	atom := rapid.SampledFrom([]string{"a", "b", "/", "?", "*", "**", "{ba,}", "{*b,a}", "{a,b/}", "é"})
	rapid.Check(t, func(t *rapid.T) {
		var body string
		star := false
		for _, a := range rapid.SliceOfN(atom, 0, 7).Draw(t, "atoms") {
			// The naive matcher reads text: stars that meet would change their meaning.
			if star && strings.HasPrefix(a, "*") || star && a == "{*b,a}" {
				a = "a"
			}
			star = strings.HasSuffix(a, "*") || a == "{ba,}" && star
			body += a
		}
		s := rapid.StringOfN(rapid.SampledFrom([]rune(`aab/é`)), 0, 10, -1).Draw(t, "address")
		p, err := Compile("glob:" + body)
		if err != nil {
			t.Fatalf("%q: %v", body, err)
		}
		if got, want := p.Match(s), naiveGlob(body, s); got != want {
			t.Fatalf("glob:%s on %q: got %v, want %v", body, s, got, want)
		}
	})
}

// TestGlobAgainstGobwas holds brace-free forms with few stars to the library whose syntax they have.
func TestGlobAgainstGobwas(t *testing.T) {
	atom := rapid.SampledFrom([]string{"a", "b", "/", "?", "*", "**", "[ab]", "[!a]", "[a-z]", "é", "[é/]", `\\*`, "-"})
	rapid.Check(t, func(t *rapid.T) {
		body := strings.Join(rapid.SliceOfN(atom, 0, 8).Draw(t, "atoms"), "")
		s := strings.Join(rapid.SliceOfN(rapid.SampledFrom([]string{"a", "a", "b", "/", "é", "*", "\xff", "-"}), 0, 10).Draw(t, "address"), "")
		checkGlob(t, body, s)
	})
}

func checkGlob(t interface{ Fatalf(string, ...any) }, body, s string) {
	g, err := glob.Compile(body, '/')
	p, ours := Compile("glob:" + body)
	if (err == nil) != (ours == nil) {
		t.Fatalf("glob:%s: gobwas says %v, we say %v", body, err, ours)
	}
	if err != nil {
		return
	}
	want := g.Match(s) && (len(p.Forms) == 0 || len(p.Forms[0].Prefix) >= MinPrefix(s))
	if got := p.Match(s); got != want {
		t.Fatalf("glob:%s on %q: got %v, gobwas says %v", body, s, got, want)
	}
}

func TestGlobKnownFaults(t *testing.T) {
	for _, c := range [][2]string{
		{"*{ba,}a*?a", "baaa"}, {"*{*b,}b*?a", "abba"}, {"*{*a,}a*?b", "baab"}, {"*{*bb,b}*?b", "abbb"}, {"*{abb,b}*b*b", "abbab"},
		{"{*{aba,b}*,}ab", "abab"}, {"*{ba,}a**?/", "baa/"}, {"a[!x]b", "a/b"}, {"[{,}]", ","}, {"{a,b}{c,d}", "bc"},
	} {
		p, err := Compile("glob:" + c[0])
		if err != nil {
			t.Fatal(err)
		}
		if !p.Match(c[1]) {
			t.Errorf("glob:%s does not match %s", c[0], c[1])
		}
	}
	for _, c := range []string{"{a,b", "[a", `a\`, "[b-a]", strings.Repeat("{a,b}", 9), strings.Repeat("a", 1024), "\xff"} {
		if _, err := Compile("glob:" + c); err == nil {
			t.Errorf("glob:%.20s is taken", c)
		}
	}
}

func TestMayMatchSkipsAClassAsTheGlobDoes(t *testing.T) {
	for _, c := range [][2]string{
		{"{[}],*}", "a"}, {"{[{],b}c", "bc"}, {"[]-a]b", "_b"}, {"[!]-a]b", "zb"}, {"[A-]]b", "Bb"}, {`[A-\]b]`, "Bb]"},
		{`[\]]b`, "]b"}, {"[à-ü]b", "éb"}, {"[!-]b", "ab"},
	} {
		text := "glob:" + c[0]
		p, err := Compile(text)
		if err != nil {
			t.Fatal(err)
		}
		if !p.Match(c[1]) || !MayMatch(text, c[1]) {
			t.Errorf("%s on %s: Match says %v and MayMatch %v, want true", text, c[1], p.Match(c[1]), MayMatch(text, c[1]))
		}
	}
}

func TestPatternGuard(t *testing.T) {
	for _, c := range []struct {
		pattern, address string
		want             bool
	}{
		{"*", "orders", true},
		{"*", "topic:orders", false},
		{"%:orders", "topic:orders", false},
		{"topic*", "topic:orders", false},
		{"relay:*", "relay:d/x", true},
		{"relay:d/%", "relay:d/x", true},
		{"*", "$management", false},
		{"$*", "$management", true},
		{"*", "amqp://h/x", true},
		{"*", "TOPIC:orders", false},
		{"glob:**", "topic:orders", false},
		{"glob:{topic:,}**", "topic:orders", true},
		{"glob:**", "a/b", true},
		{"topic:orders", "topic:orders", true},
		{"*", "topical:orders", true},
		{`\**`, "*x", true},
	} {
		p, err := Compile(c.pattern)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Match(c.address); got != c.want {
			t.Errorf("%s on %s: got %v, want %v", c.pattern, c.address, got, c.want)
		}
	}
}

func TestQuotePattern(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name := rapid.SampledFrom([]string{"", "glob:", "topic:", "$"}).Draw(t, "scheme") +
			rapid.StringOfN(rapid.SampledFrom([]rune(`ab*%\{}[]?!`)), 0, 8, -1).Draw(t, "name")
		q, ok := Quote(name)
		if !ok {
			if !strings.HasPrefix(name, TopicPrefix) {
				t.Fatalf("no pattern for %q", name)
			}
			return
		}
		p, err := Compile(q)
		if err != nil {
			t.Fatal(err)
		}
		if !p.IsLiteral() || p.Literals[0] != name {
			t.Fatalf("%q is quoted as %q, which is %q", name, q, p.Literals)
		}
	})
}

func TestLiteralOfAgreesWithTheCompiler(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.SampledFrom([]string{"", "topic:"}).Draw(t, "dialect") +
			rapid.StringOfN(rapid.SampledFrom([]rune(`ab/*%\`)), 1, 6, -1).Draw(t, "pattern")
		p, err := Compile(text)
		if err != nil {
			t.Skip(err)
		}
		name, ok := LiteralOf(text)
		if ok != p.IsLiteral() || (ok && name != p.Literals[0]) {
			t.Fatalf("LiteralOf(%q) is %q, %v; the pattern has the literals %q", text, name, ok, p.Literals)
		}
	})
}

// TestMatchingDoesNotBlowUp gives each matcher what hurts backtracking ones.
func TestMatchingDoesNotBlowUp(t *testing.T) {
	long := strings.Repeat("a", address.MaxBytes-1)
	for _, c := range []struct{ name, pattern, address string }{
		{"six stars", strings.Repeat("*a", 6) + "b", strings.Repeat("a", 100)},
		{"10 000 wildcards", strings.Repeat("*a", 10_000) + "b", long},
		{"10 000 wildcards that match", strings.Repeat("*a", 10_000), long},
		{"10 000 segments", strings.Repeat("%a", 10_000) + "b", long},
		{"10 000 adjacent stars", strings.Repeat("*", 10_000) + "b", long},
		{"10 000 mixed", strings.Repeat("*%a", 10_000) + "b", long},
		{"segments behind a star", "*b" + strings.Repeat("%/a", maxRescans) + "*b", strings.Repeat("/a", 32_000) + "b"},
		{"long literal", "*" + strings.Repeat("a", 30_000) + "*" + "c" + "%", long},
		{"topic", "topic:" + strings.Repeat("*/", 5_000) + "**b", "topic:" + strings.Repeat("a/", 20_000)},
		{"glob stars", "glob:" + strings.Repeat("**a", 300) + "b", long},
		{"glob segments", "glob:" + strings.Repeat("*a", 400) + "?b", long},
		{"glob segments behind a star", "glob:**b" + strings.Repeat("*/a", 300) + "*b", strings.Repeat("/a", 32_000) + "b"},
		{"glob classes", "glob:" + strings.Repeat("*[!b]", 150) + "?b", long},
		{"glob braces", "glob:" + strings.Repeat("{a*,b}", 8) + "c?", strings.Repeat("a", 60)},
	} {
		t.Run(c.name, func(t *testing.T) {
			start := time.Now()
			p, err := Compile(c.pattern)
			if err != nil {
				t.Fatal(err)
			}
			p.Match(c.address)
			if d := time.Since(start); d > 20*time.Second { // a blow-up takes hours; a busy machine with the race detector does not
				t.Errorf("took %v", d)
			} else {
				t.Log(d)
			}
		})
	}
}

func FuzzPattern(f *testing.F) {
	for _, s := range [][2]string{
		{"*-*", "a-b-c"}, {"%/%/baz", "/foo/bar/baz"}, {`\**`, "*x"}, {"topic:a/**/c", "topic:a/b/c"}, {"glob:{a,b}*", "ab"}, {"%*", "a/b"},
		{"glob:[!a]**", "b/c"}, {"*a%b*a%", "aab/aab"},
	} {
		f.Add(s[0], s[1])
	}
	f.Fuzz(func(t *testing.T, text, s string) {
		p, err := Compile(text)
		if err != nil {
			return
		}
		p.Match(s)
		if len(text) > 24 || len(s) > 24 {
			return
		}
		if body, ok := strings.CutPrefix(text, GlobPrefix); ok {
			// Three stars meet differently in gobwas, and braces it gets wrong.
			if !strings.ContainsAny(body, "{}") && !strings.Contains(body, "***") {
				checkGlob(t, body, s)
			}
			return
		}
		if strings.HasPrefix(text, TopicPrefix) {
			if strings.Contains(text, "*") && utf8.ValidString(s) && utf8.ValidString(text) {
				checkWild(t, text, s, naiveTopic)
			}
			return
		}
		checkWild(t, text, s, naiveWild)
	})
}

// adversarial are patterns and addresses that a matcher which looks again at what it has seen takes long for.
func adversarial() []struct{ name, pattern, address string } {
	long := address.MaxBytes
	fill := func(s string) string { return strings.Repeat(s, long/len(s)) }
	return []struct{ name, pattern, address string }{
		{"many %", strings.Repeat("%", 30_000), fill("a")},
		{"many % between letters", strings.Repeat("%a", 30_000), fill("a")},
		{"many % that miss", "b" + strings.Repeat("%a", 30_000) + "%b", "b" + fill("a")[:long-2] + "b"},
		{"many *", strings.Repeat("*a", 30_000), fill("a")},
		{"a long literal", "*" + strings.Repeat("a", long/2) + "b*", fill("a")},
		{"a floating run", "*x" + strings.Repeat("%/", maxRescans) + "y*", fill("y/")},
		{"a floating run with a long literal", "*x%" + strings.Repeat("/"+strings.Repeat("a", 500), maxRescans) + "*", fill("/" + strings.Repeat("a", 500))},
		{"a run at the start", "x" + strings.Repeat("%/", 10_000) + "y*", "x" + fill("y/")[:long-1]},
		{"a run at the start that misses", "x" + strings.Repeat("%/", 10_000) + "z%y*", "x" + fill("y/")[:long-1]},
		{"a run at the end", "*x" + strings.Repeat("%/", 20_000), fill("y/")},
		{"a literal with slashes", "*x%" + strings.Repeat("/c", maxRescans) + "*", fill("/c")},
		{"topics", "topic:**x*" + strings.Repeat("/*", maxRescans) + "y**", "topic:" + fill("y/")[:long-6]},
	}
}

func TestPatternsThatCannotBeMatchedInLinearTimeAreRefused(t *testing.T) {
	slashes := func(n int) string { return strings.Repeat("/", n) }
	for _, c := range []struct {
		name, pattern string
		ok            bool
	}{
		{"as many as can be", "*%" + slashes(32) + "*", true},
		{"one more", "*%" + slashes(33) + "*", false},
		{"before the first star", strings.Repeat("%/", 1000) + "*", true},
		{"in the first literal", slashes(1000) + "%*", true},
		{"behind the last star", "*" + strings.Repeat("%/", 1000), true},
		{"without a segment wildcard", "*" + slashes(1000) + "*", true},
		{"without a star", strings.Repeat("%/", 1000), true},
		{"each run within the limit", strings.Repeat("*"+strings.Repeat("%/", 32), 5), true},
		{"a topic", "topic:**x" + strings.Repeat("*/", 33) + "**", false},
		{"a topic before the first star", "topic:" + strings.Repeat("*/", 1000) + "**", true},
	} {
		_, err := Compile(c.pattern)
		if (err == nil) != c.ok {
			t.Errorf("%s: got %v", c.name, err)
		}
		if err != nil && !strings.Contains(err.Error(), "at most 32") {
			t.Errorf("%s: %q does not name the limit", c.name, err)
		}
	}
}

func BenchmarkAdversarialMatch(b *testing.B) {
	for _, c := range adversarial() {
		p, err := Compile(c.pattern)
		if err != nil {
			b.Fatal(err)
		}
		b.Run(strings.ReplaceAll(c.name, " ", "-"), func(b *testing.B) {
			b.SetBytes(int64(len(c.pattern) + len(c.address)))
			for b.Loop() {
				p.Match(c.address)
			}
		})
	}
}

// TestScanGlob holds the quick reader of simple globs to the one that takes all.
func TestScanGlob(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	for range 20_000 {
		body := make([]byte, rnd.IntN(12))
		for i := range body {
			body[i] = "a/*?*-,!^.b"[rnd.IntN(11)]
		}
		if checkGlobSyntax(GlobPrefix+string(body)) != nil {
			continue
		}
		forms, err := expandBraces(string(body))
		if err != nil || len(forms) != 1 {
			t.Fatalf("%q: %d forms, %v", body, len(forms), err)
		}
		want, got := joinTokens(forms[0]), scanGlob(nil, string(body))
		if len(got) != len(want) {
			t.Fatalf("%q: got %v, want %v", body, got, want)
		}
		for i := range got {
			if got[i].kind != want[i].kind || got[i].lit != want[i].lit {
				t.Fatalf("%q: got %v, want %v", body, got, want)
			}
		}
	}
}
