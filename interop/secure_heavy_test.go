//go:build heavy

package interop

import (
	"testing"
)

func TestSCRAMFromAForeignClient(t *testing.T) {
	f := newFortress(t, "SCRAM-SHA-256, SCRAM-SHA-1, SCRAM-SHA-512", "")
	for _, mechanism := range []string{"SCRAM-SHA-1", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		for _, c := range []struct{ user, password, want string }{
			{"alice", "s3cret", "opened"}, {"alice", "guess", "refused"}, {"mallory", "s3cret", "refused"}, {"carol", "s3cret", "refused"},
		} {
			p := client(t, proton, "scram", "--url", f.at(""), "--user", c.user, "--password", c.password, "--mechanism", mechanism)
			e := p.expect(c.want)
			if c.want == "refused" && e.text("at") != "outcome 1" {
				t.Errorf("%s as %s: refused at %v", mechanism, c.user, e)
			}
			p.wait()
		}
	}
}
