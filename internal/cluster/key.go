package cluster

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"io/fs"
)

// keyValue names the file of the member's private key, beside the shared table. The key is in no
// entry, snapshot or backup: the roster has only public keys.
const keyValue = "member-key"

// loadKey returns the key that signs this router's logins at other members. If none is stored, it
// makes one. The router then enrols again, because the roster has another key for it.
func (m *Member) loadKey() (ed25519.PrivateKey, error) {
	seed, err := m.shared.ReadValue(keyValue)
	switch {
	case err == nil && len(seed) == ed25519.SeedSize:
		return ed25519.NewKeyFromSeed(seed), nil
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("read the member's key in %s: %w", Directory(m.options.State), err)
	case m.replica.hasJoined():
		m.options.Log.Warn("cluster: this router's key is missing or damaged; the other members accept its new key once the log has it")
	}
	_, key, err := ed25519.GenerateKey(nil)
	if err == nil {
		err = m.shared.WriteValue(keyValue, key.Seed())
	}
	if err != nil {
		return nil, fmt.Errorf("store the member's key in %s: %w", Directory(m.options.State), err)
	}
	return key, nil
}
