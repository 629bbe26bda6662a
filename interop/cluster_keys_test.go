//go:build heavy

package interop

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/hex"
	"os"
	"testing"
)

// Relays carry all NATS and AMQP traffic of a cluster without TLS, while it is founded and reseeded,
// and while a member is replaced. They see each public key, and no private one. A login needs the
// private key; the data plane's tests show that a recorded login is of no use.
func TestNoMembersPrivateKeyCrossesTheNetwork(t *testing.T) {
	t.Parallel()
	for name, external := range map[string]bool{"embedded": false, "external": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &faultRun{t: t, network: newSiteNetwork(t)}
			r.network.recording = true
			r.sites = startSites(t, r.network, siteOptions{external: external})
			r.awaitAgreement()
			keys := []ed25519.PrivateKey{r.sites[0].key(), r.sites[1].key(), r.sites[2].key()}
			r.await("the log is reseeded", func() (bool, any) {
				_, stderr, status := r.sites[1].tryCtl(t, "cluster", "reseed")
				return status == 0, stderr
			})
			replaced := r.sites[2]
			replaced.each((*process).stop)
			if err := os.RemoveAll(replaced.path("state")); err != nil {
				t.Fatal(err)
			}
			replaced.start()
			r.awaitAgreement()
			r.load = startClusterLoad(t, r.sites)
			r.awaitProgress(r.sites, true)
			r.load.finish()

			traffic := r.network.traffic()
			for i, key := range append(keys, replaced.key()) {
				if public, private := shows(traffic, key.Public().(ed25519.PublicKey)), shows(traffic, key.Seed()); !public || private {
					t.Errorf("key %d: the traffic shows its public part: %t, its private part: %t", i, public, private)
				}
			}
		})
	}
}

func (s *site) key() ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed([]byte(readText(s.t, s.path("state/cluster/value.member-key"))))
}

// shows reports whether traffic has most of a key as it is, in hexadecimal, or in base64 at any offset.
func shows(traffic, key []byte) bool {
	for offset := range 3 {
		part := key[offset:][:30]
		for _, form := range [][]byte{part, hex.AppendEncode(nil, part), base64.StdEncoding.AppendEncode(nil, part)} {
			if bytes.Contains(traffic, form) {
				return true
			}
		}
	}
	return false
}
