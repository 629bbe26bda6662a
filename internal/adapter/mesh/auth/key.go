package auth

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/base/keyfile"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// Key authenticates a component. It is a public key or a shared secret.
type Key struct {
	rsa    *rsa.PublicKey
	ecdsa  *ecdsa.PublicKey
	secret string
}

// These are the key types of a register frame.
const (
	KeyRSA   = 1
	KeyECDSA = 2
)

// maxKey is the size limit of a key file, in bytes.
const maxKey = 16 << 10

var errNoKey = errors.New("unsupported public key: expected RSA of 2048 to 8192 bits or ECDSA on P-224, P-256, P-384 or P-521, as PEM or DER")

// parsePublicKey reads a key as PEM (PUBLIC KEY or RSA PUBLIC KEY) or DER of either. An ECDSA key
// may be on any curve that crypto/x509 reads, from P-224 to P-521.
func parsePublicKey(b []byte) (*Key, error) {
	if block, _ := pem.Decode(b); block != nil {
		b = block.Bytes
	}
	if k, err := x509.ParsePKCS1PublicKey(b); err == nil {
		return newRSAKey(k)
	}
	parsed, err := x509.ParsePKIXPublicKey(b)
	if err != nil {
		return nil, errNoKey
	}
	switch k := parsed.(type) {
	case *rsa.PublicKey:
		return newRSAKey(k)
	case *ecdsa.PublicKey:
		return &Key{ecdsa: k}, nil
	}
	return nil, errNoKey
}

// newRSAKey refuses a key that is too small to be safe or too large to verify quickly.
func newRSAKey(k *rsa.PublicKey) (*Key, error) {
	if bits := k.N.BitLen(); bits < 2048 || bits > 8192 {
		return nil, errNoKey
	}
	return &Key{rsa: k}, nil
}

// digest returns what is signed: the SHA-256 of the CBOR array [challenge, text].
func digest(challenge []byte, text string) []byte {
	h := sha256.Sum256(wire.AppendText(wire.AppendBytes([]byte{wire.MajorArray<<5 | 2}, challenge), text))
	return h[:]
}

// verify reports whether proof is the right answer to a challenge.
func (k *Key) verify(challenge []byte, name string, proof []byte) bool {
	switch {
	case k.rsa != nil:
		return rsa.VerifyPKCS1v15(k.rsa, crypto.SHA256, digest(challenge, name), proof) == nil
	case k.ecdsa != nil:
		return ecdsa.VerifyASN1(k.ecdsa, digest(challenge, name), proof)
	}
	return subtle.ConstantTimeCompare(digest(challenge, k.secret), proof) == 1
}

// ParseKey reads an RSA or ECDSA private key from the text of a PEM file.
func ParseKey(file string, text []byte) (crypto.Signer, error) {
	if err := keyfile.CheckFormat(file, text); err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s: no private key in PEM", file)
	}
	if k, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
		return k, nil
	}
	if k, err := x509.ParseECPrivateKey(block.Bytes); err == nil {
		return k, nil
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if k, ok := parsed.(crypto.Signer); ok && err == nil {
		return k, nil
	}
	return nil, fmt.Errorf("%s: no private key of RSA or ECDSA", file)
}

// Prove answers a challenge for a name with a private key or, if key is nil, with a secret.
func Prove(challenge []byte, name string, key crypto.Signer, secret string) ([]byte, error) {
	switch {
	case key != nil:
		return key.Sign(rand.Reader, digest(challenge, name), crypto.SHA256)
	case secret != "":
		return digest(challenge, secret), nil
	}
	return nil, errors.New("there is neither key nor secret")
}

// HasSecret reports whether the key is the given shared secret. A nil key has none.
func (k *Key) HasSecret(secret string) bool {
	return k != nil && k.secret != "" && subtle.ConstantTimeCompare([]byte(k.secret), []byte(secret)) == 1
}
