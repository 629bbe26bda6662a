package auth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// prover is what a component has to prove its name with.
type prover struct {
	key crypto.Signer
}

func (p prover) public(t testing.TB) (text []byte, kind uint64) {
	t.Helper()
	der, err := x509.MarshalPKIXPublicKey(p.key.Public())
	if err != nil {
		t.Fatal(err)
	}
	kind = KeyRSA
	if _, ok := p.key.(*ecdsa.PrivateKey); ok {
		kind = KeyECDSA
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), kind
}

func (p prover) prove(t testing.TB, challenge []byte, name string) []byte {
	t.Helper()
	proof, err := p.key.Sign(rand.Reader, digest(challenge, name), crypto.SHA256)
	if err != nil {
		t.Fatal(err)
	}
	return proof
}

var madeProvers = sync.OnceValues(func() (map[string]prover, error) {
	r, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	e, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	return map[string]prover{"rsa": {r}, "ecdsa": {e}}, err
})

func provers(t testing.TB) map[string]prover {
	p, err := madeProvers()
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestProofs(t *testing.T) {
	challenge := []byte{1, 2, 3, 4}
	for name, p := range provers(t) {
		text, kind := p.public(t)
		block, _ := pem.Decode(text)
		forms := map[string][]byte{"PEM": text, "DER": block.Bytes}
		if k, ok := p.key.(*rsa.PrivateKey); ok {
			forms["PKCS#1"] = x509.MarshalPKCS1PublicKey(&k.PublicKey)
		}
		for form, b := range forms {
			k, err := parsePublicKey(b)
			if err != nil {
				t.Errorf("%s as %s: %v", name, form, err)
				continue
			}
			proof := p.prove(t, challenge, "foo")
			if !k.verify(challenge, "foo", proof) {
				t.Errorf("%s as %s: not proven", name, form)
			}
			if k.verify(challenge, "bar", proof) {
				t.Errorf("%s as %s: the proof holds for another name, want it refused", name, form)
			}
			if k.verify([]byte{1, 2, 3, 5}, "foo", proof) {
				t.Errorf("%s as %s: the proof holds for another challenge, want it refused", name, form)
			}
			if k.verify(challenge, "foo", nil) || k.verify(challenge, "foo", proof[1:]) {
				t.Errorf("%s as %s: an empty or a cut proof holds, want both refused", name, form)
			}
		}
		ring := NewKeyring(t.TempDir())
		if err := ring.Add("a/b", text, kind); err != nil {
			t.Error(err)
		}
		if err := ring.Add("c", text, 3-kind); err == nil {
			t.Error("a key of another kind is taken")
		}
		if k, err := ring.Find("a/b"); k == nil || err != nil {
			t.Errorf("%s: found %v, %v", name, k, err)
		}
		if err := ring.Remove("a/b"); err != nil {
			t.Error(err)
		}
		if k, err := ring.Find("a/b"); k != nil || err != nil {
			t.Errorf("%s: found after it was removed: %v, %v", name, k, err)
		}
	}
}

// A secret proves by what both know: its SHA-256 with the challenge, whatever the name.
func TestSecrets(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "foo"), []byte("pass word\r\nsecond line\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	k, err := NewKeyring(dir).Find("foo")
	if err != nil || k == nil || k.secret != "pass word" {
		t.Fatalf("got %+v, %v", k, err)
	}
	h := sha256.Sum256(unhex(t, "82"+"4401020304"+"697061737320776f7264"))
	if !k.verify([]byte{1, 2, 3, 4}, "foo", h[:]) || k.verify([]byte{1, 2, 3, 5}, "foo", h[:]) {
		t.Error("the proof of a secret is judged wrongly")
	}
	for name, text := range map[string]string{"empty": "", "bad.rsa.pem": "no key"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"empty", "bad"} {
		if k, err := NewKeyring(dir).Find(name); err == nil {
			t.Errorf("%s: got %+v", name, k)
		}
	}
	if k, err := NewKeyring(dir).Find("../" + filepath.Base(dir) + "/foo"); k != nil || err != nil {
		t.Errorf("a path leads to %v, %v", k, err)
	}
}

func FuzzPublicKey(f *testing.F) {
	for _, p := range provers(f) {
		text, _ := p.public(f)
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if k, err := parsePublicKey(b); err == nil {
			k.verify([]byte{1, 2, 3, 4}, "foo", b)
		}
	})
}

func unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
