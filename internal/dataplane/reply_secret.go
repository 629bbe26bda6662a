package dataplane

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"github.com/fingerpost/fingerpost/routetable"
)

// The keys of a node's reply links come from one secret, which has to last as long as the node id. After a
// power loss, another router still has the dead connection, and gives the replies only to a link with the
// same key. The secret is in no backup. Its record names the id, so a new id gets a new secret, whoever has
// changed the id.

const (
	replySecretValue   = "reply-secret" // its name in the state directory
	replySecretVersion = 1
	replySecretSize    = 32
)

// storedReplySecret is the content of replySecretValue.
type storedReplySecret struct {
	Version int    `json:"version"`
	Node    string `json:"node"`
	Secret  []byte `json:"secret"`
}

// loadReplySecret returns the secret of a node id. It makes one if the table has none stored. No failure
// stops the node, since a new secret costs only the replies until a dead connection has timed out.
func loadReplySecret(table *routetable.Table, id string, log *slog.Logger) []byte {
	secret := make([]byte, replySecretSize)
	rand.Read(secret)
	if !table.HasState() {
		return secret
	}
	switch stored, err := readReplySecret(table); {
	case err == nil && stored.Node == id:
		return stored.Secret
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		log.Warn("failed to read the secret that proves the node id, so the router makes a new one", "error", err)
	}
	record, _ := json.Marshal(storedReplySecret{Version: replySecretVersion, Node: id, Secret: secret})
	if err := table.WriteValue(replySecretValue, append(record, '\n')); err != nil {
		log.Warn("failed to store the secret that proves the node id: after a power loss, replies may be lost for two minutes", "error", err)
	}
	return secret
}

// readReplySecret returns the stored record. Its errors quote nothing of the secret.
func readReplySecret(table *routetable.Table) (stored storedReplySecret, err error) {
	record, err := table.ReadValue(replySecretValue)
	if err != nil {
		return stored, err
	}
	if json.Unmarshal(record, &stored) != nil || stored.Version != replySecretVersion || len(stored.Secret) != replySecretSize {
		return stored, fmt.Errorf("the value %s is damaged, or not of version %d", replySecretValue, replySecretVersion)
	}
	return stored, nil
}
