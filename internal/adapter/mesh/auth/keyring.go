package auth

import (
	"bytes"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/fingerpost/fingerpost/internal/base/smallfile"
	"github.com/fingerpost/fingerpost/internal/base/store/statefile"
)

// Keyring stores keys in memory or, if it has a directory, in these files (NAME is escaped):
//
//	NAME.rsa.pem  NAME.rsa.der  NAME.ecdsa.pem  NAME.ecdsa.der   a public key
//	NAME                                                         a secret, in its first line
type Keyring struct {
	dir string

	mu     sync.Mutex // guards memory and changes to the files
	memory map[string]*Key
}

func NewKeyring(dir string) *Keyring {
	return &Keyring{dir: dir, memory: map[string]*Key{}}
}

var keyFiles = []string{".rsa.pem", ".rsa.der", ".ecdsa.pem", ".ecdsa.der", ""}

func (r *Keyring) file(name, ending string) string {
	return filepath.Join(r.dir, statefile.Name(name)+ending)
}

// Find returns a component's key, or nil if it has none. An unreadable key is an error.
func (r *Keyring) Find(name string) (*Key, error) {
	if r.dir == "" {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.memory[name], nil
	}
	for _, ending := range keyFiles {
		b, err := smallfile.ReadText(r.file(name, ending), maxKey)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if ending != "" {
			return parsePublicKey(b)
		}
		if k, err := parsePublicKey(b); err == nil {
			return k, nil
		}
		line, _, _ := bytes.Cut(b, []byte("\n"))
		secret := strings.TrimRight(string(line), "\r")
		if secret == "" {
			return nil, errors.New("the file of a secret is empty")
		}
		return &Key{secret: secret}, nil
	}
	return nil, nil
}

// Add stores a public key for a name that has none.
func (r *Keyring) Add(name string, text []byte, kind uint64) error {
	k, err := parsePublicKey(text)
	if err != nil {
		return err
	}
	rightKind := (kind == KeyRSA && k.rsa != nil) || (kind == KeyECDSA && k.ecdsa != nil)
	if len(text) > maxKey || !rightKind {
		return errNoKey
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dir == "" {
		r.memory[name] = k
		return nil
	}
	ending := ".rsa"
	if k.ecdsa != nil {
		ending = ".ecdsa"
	}
	if block, _ := pem.Decode(text); block != nil {
		ending += ".pem"
	} else {
		ending += ".der"
	}
	return statefile.Write(r.file(name, ending), text)
}

// Count returns the number of keys.
func (r *Keyring) Count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	files, _ := os.ReadDir(r.dir) // the directory is created with the first key
	return len(files) + len(r.memory)
}

// Remove deletes the key of a name.
func (r *Keyring) Remove(name string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dir == "" {
		delete(r.memory, name)
		return nil
	}
	for _, ending := range keyFiles {
		if err := os.Remove(r.file(name, ending)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
