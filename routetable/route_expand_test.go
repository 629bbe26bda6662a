package routetable

import (
	"bytes"
	"net/url"
	"slices"
	"strings"
	"testing"
)

// explainOne returns what the only route of a table makes of an address.
func explainOne(table *Table, address string) Explained {
	return table.Snapshot().Explain(address, "", nil).Matches[0]
}

func tableWith(t *testing.T, pattern, address string, columns ...Column) *Table {
	t.Helper()
	table := New()
	if _, err := table.Add(pattern, address, columns...); err != nil {
		t.Fatal(err)
	}
	return table
}

func TestOnlyCapturedTextIsEncoded(t *testing.T) {
	for _, c := range []struct{ pattern, address, sent, want string }{
		{"o/*", "amqp://b//exchanges/ex/$1", "o/a b/c%d#e?ä", "amqp://b//exchanges/ex/a%20b%2Fc%25d%23e%3F%C3%A4"},
		{"o/*", "amqp://b/$1", "o/AZaz09-._~", "amqp://b/AZaz09-._~"},
		{"o/*", "amqp://b/$1", "o/%20", "amqp://b/%2520"},
		{"o/*", "amqp://b/x/$1", "o/", "amqp://b/x/"},
		{"%/*", "amqp://b/a%2Fb ä$$/$1/${2}+", "x+y/z$", "amqp://b/a%2Fb ä$/x%2By/z%24+"},
		{"glob:o/**", "amqp://b//queues/$0", "o/p", "amqp://b//queues/o%2Fp"},
		{"o/*", "route:to/$1", "o/a/b", "route:to/a%2Fb"},
	} {
		x := explainOne(tableWith(t, c.pattern, c.address, WithEncode(EncodePercent)), c.sent)
		if x.Result != c.want || x.Problem != "" || x.Encode != EncodePercent {
			t.Errorf("%s --> %s on %q: got %q %s, want %q", c.pattern, c.address, c.sent, x.Result, x.Problem, c.want)
		}
		if name, ok := x.Route.AppendName(nil, c.sent); ok != strings.HasPrefix(c.want, "route:") || ok && "route:"+string(name) != c.want {
			t.Errorf("%s: AppendName gives %q, %v", c.address, name, ok)
		}
	}
}

func TestEveryByteIsEncodedAsTheStandardLibraryDoes(t *testing.T) {
	for c := range 256 {
		text := string([]byte{byte(c)})
		want := strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
		if got := EncodePercent.appendTo(nil, text); string(got) != want || EncodePercent.size(text) != len(want) {
			t.Errorf("%q: got %q of size %d, want %q", text, got, EncodePercent.size(text), want)
		}
	}
}

func TestTheLimitOfAnAddressCountsEncodedBytes(t *testing.T) {
	sent := strings.Repeat("/", MaxTextBytes/2)
	x := explainOne(tableWith(t, "*", "route:x$1", WithEncode(EncodePercent)), sent)
	if _, ok := x.Route.AppendName(nil, sent); ok || !strings.Contains(x.Problem, "longer than 64 KiB") {
		t.Errorf("AppendName: %v; problem: %q", ok, x.Problem)
	}
}

func TestSettingEncodeChangesCachedLookups(t *testing.T) {
	table := tableWith(t, "*", "amqp://b/$1")
	for _, e := range []Encoding{EncodePercent, EncodeNone, EncodePercent} {
		if _, err := table.Set("*", "amqp://b/$1", WithEncode(e)); err != nil {
			t.Fatal(err)
		}
		want := "amqp://b/" + string(e.appendTo(nil, "a b"))
		for range 3 { // An address is cached at its second miss.
			if got := table.Snapshot().LookupInto(nil, "a b", nil)[0].Matches[0].Result; got != want {
				t.Fatalf("encode=%s: got %q, want %q", e, got, want)
			}
		}
	}
	if _, err := table.Set("*", "amqp://b/$1", WithEncode(2)); err == nil || !strings.Contains(err.Error(), "use none, percent") {
		t.Errorf("an unknown encoding: %v", err)
	}
}

func TestABackupHasTheVersionThatItsRoutesAndHistoryNeed(t *testing.T) {
	table := tableWith(t, "a", "null", WithSelector("x"))
	restore := func(version byte) *Table {
		t.Helper()
		var backup bytes.Buffer
		if err := table.Backup()(&backup); err != nil || backup.Bytes()[0] != version {
			t.Fatalf("the backup has version %d, want %d: %v", backup.Bytes()[0], version, err)
		}
		dir := t.TempDir()
		restored := openTable(t, dir)
		t.Cleanup(func() { restored.Close() })
		if err := restored.Restore(backup.Bytes(), nil); err != nil {
			t.Fatal(err)
		}
		if got, want := slices.Max(fileVersions(t, dir)), table.Format().Version; got != want {
			t.Errorf("the restored state has version %d, want %d", got, want)
		}
		backup.Bytes()[0] = latestFormatVersion + 1
		if err := New().Restore(backup.Bytes(), nil); err == nil || !strings.Contains(err.Error(), "does not know") {
			t.Errorf("a backup of a later version: %v", err)
		}
		return restored
	}
	restore(1)
	if _, err := table.Add("*", "amqp://b/$1", WithEncode(EncodePercent)); err != nil {
		t.Fatal(err)
	}
	if got := explainOne(restore(4), "a b").Result; got != "amqp://b/a%20b" {
		t.Errorf("the restored route leads to %s", got)
	}
	if _, err := table.Apply(Op{Verb: VerbClear}); err != nil {
		t.Fatal(err)
	}
	restore(4)
}

func TestTheFormatOfOpsCountsEveryRoute(t *testing.T) {
	encoded := Route{Pattern: "*", Address: "h/$1", Encode: EncodePercent}
	for name, op := range map[string]Op{
		"its route":     {Route: encoded},
		"a load":        {Routes: []Route{{}, encoded}},
		"a packed load": {records: []record{appendHashedRecord(nil, &encoded, 0, true)}},
	} {
		if got := formatOfOps([]Op{{}, op, {Route: Route{Selector: "x"}}}); got != (Format{4, "encode"}) {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
