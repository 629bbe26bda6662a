package nats

import (
	"cmp"

	"github.com/nats-io/nkeys"

	"github.com/fingerpost/fingerpost/internal/base/smallfile"
)

// maxLoginFile bounds a file of credentials or of a seed.
const maxLoginFile = 16 << 20

// Login holds one of four kinds of credentials. The zero value is no login.
type Login struct {
	User, Password string
	Token          string
	Credentials    string // file of a JWT and its seed
	NKey           string // file of a seed
	Text           string // if not empty, it is used as the content of either file
}

// read returns the text of the credentials or the seed. Each connection reads the file anew.
func (l *Login) read() ([]byte, error) {
	if l.Text != "" {
		return []byte(l.Text), nil
	}
	return smallfile.ReadText(cmp.Or(l.Credentials, l.NKey), maxLoginFile)
}

func (l *Login) readJWT() (string, error) {
	text, err := l.read()
	if err != nil {
		return "", err
	}
	return nkeys.ParseDecoratedJWT(text)
}

func (l *Login) readKeyPair() (nkeys.KeyPair, error) {
	text, err := l.read()
	if err != nil {
		return nil, err
	}
	return nkeys.ParseDecoratedUserNKey(text)
}

func (l *Login) sign(nonce []byte) ([]byte, error) {
	pair, err := l.readKeyPair()
	if err != nil {
		return nil, err
	}
	defer pair.Wipe()
	return pair.Sign(nonce)
}
