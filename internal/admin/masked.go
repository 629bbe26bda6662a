package admin

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

// checkLogins refuses a pattern with a password. It also refuses an address whose login is masked,
// as it is shown to a viewer, since storing that address would replace the real password. The stored
// password is not substituted for the mask, because a load can be planned on a table that no longer
// has the password. Commands that only name a route are not checked, so that such a route of an
// earlier release can still be changed and deleted.
func checkLogins(pattern string, addresses ...string) error {
	if routetable.HasPassword(pattern) {
		return refuse(StatusBadRequest, "%.200q: %s", routetable.MaskSecrets(pattern), routetable.PasswordInPattern)
	}
	for _, address := range addresses {
		if routetable.IsMasked(address) {
			return refuse(StatusBadRequest, "the address %.200q of the pattern %.200q has *** in place of its login: "+
				"write the real user and password, or list or export the routes as an operator without an edit list", address, pattern)
		}
	}
	return nil
}

// ShownAddress returns a route's address as the caller sees it. An address that the caller sends is
// compared with this form.
func (c Caller) ShownAddress(address string) string {
	if c.masksLogins() {
		return routetable.MaskUserinfo(address)
	}
	return address
}

// asViewer returns the caller with at most the role viewer, for showing addresses in diffs and dry
// runs. That output ends up in CI logs, so it has no logins for any caller.
func (c Caller) asViewer() Caller {
	c.Role = min(c.Role, access.RoleViewer)
	return c
}

// disguiseKey is new for each process.
var disguiseKey = rand.Text()

// disguise returns a keyed hash to show in place of a checksum. The checksum covers passwords, so
// it could be used to test guesses. Equal checksums give equal results.
func disguise(checksum string) string {
	mac := hmac.New(sha256.New, []byte(disguiseKey))
	mac.Write([]byte(checksum))
	text := hex.EncodeToString(mac.Sum(nil))
	return text[:min(len(text), len(checksum))]
}

// ShownText masks passwords and other clients' reply addresses in a text, unless the caller may see them.
func (c Caller) ShownText(text string) string {
	if c.masksLogins() && text != c.replyTo {
		return routetable.MaskSecrets(text)
	}
	return text
}

// hideReplies applies ShownText to every string in a map or a list, in place. Answers, events and
// entities all pass through here, so a new field needs no mask of its own. Values without a secret
// are not written to.
func (c Caller) hideReplies(value any) {
	if !c.masksLogins() {
		return
	}
	switch v := value.(type) {
	case []any:
		for i, x := range v {
			if text, _ := x.(string); c.ShownText(text) != text {
				v[i] = c.ShownText(text)
			}
			c.hideReplies(x)
		}
	case map[string]any:
		for name, x := range v {
			if text, _ := x.(string); c.ShownText(text) != text {
				v[name] = c.ShownText(text)
			}
			c.hideReplies(x)
		}
	}
}

// shown returns the result of a request as the caller may see it.
func (c Caller) shown(a answer, err error) (answer, error) {
	if !c.masksLogins() {
		return a, err
	}
	if err != nil {
		refusal := AsError(err)
		refusal.Text = c.ShownText(refusal.Text)
		return a, refusal
	}
	a.text = c.ShownText(a.text)
	c.hideReplies(a.body)
	return a, nil
}
