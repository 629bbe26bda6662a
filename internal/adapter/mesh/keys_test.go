package mesh

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/auth"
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
	kind = auth.KeyRSA
	if _, ok := p.key.(*ecdsa.PrivateKey); ok {
		kind = auth.KeyECDSA
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), kind
}

func (p prover) prove(t testing.TB, challenge []byte, name string) []byte {
	t.Helper()
	proof, err := auth.Prove(challenge, name, p.key, "")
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
	return map[string]prover{"rsa": {r}, "ecdsa": {e}, "rsa.org": {r}, "rsa.x": {r}, "boss": {e}}, err
})

func provers(t testing.TB) map[string]prover {
	p, err := madeProvers()
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// writeKeys returns a key directory with the given files.
func writeKeys(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}
