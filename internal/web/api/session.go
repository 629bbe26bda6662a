package api

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

const (
	sessionLifetime = 12 * time.Hour
	maxUserSessions = 32 // a further login ends the user's oldest session
)

// sessions holds the logins of browsers. A session stores a name and a password or a token. These
// are checked again on each request, so a change of the users file or an expiry takes effect at
// once.
//
// The password is sealed with a key that only the browser's cookie holds.
type sessions struct {
	mu    sync.Mutex                    // guards byKey; no other lock is taken while it is held
	byKey map[[sha256.Size]byte]session // keyed by the hash of the session key
}

type session struct {
	user    string // an admin.Caller.Identity
	sealed  []byte // the password
	expires time.Time
}

// cookieName includes the port, because a browser shares cookies among all ports of a host.
func cookieName(r *http.Request) string {
	_, port, _ := net.SplitHostPort(r.Host)
	return "fingerpost-session" + port
}

func newCookie(r *http.Request, key []byte) *http.Cookie {
	return &http.Cookie{
		Name: cookieName(r), Value: hex.EncodeToString(key), Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https:"),
	}
}

// keyOf returns the key in a request's cookie, or nil.
func keyOf(r *http.Request) []byte {
	cookie, err := r.Cookie(cookieName(r))
	if err != nil {
		return nil
	}
	key, _ := hex.DecodeString(cookie.Value)
	return key
}

// sealer returns the cipher for a key that begin has made. Neither call fails for such a key.
func sealer(key []byte) cipher.AEAD {
	block, _ := aes.NewCipher(key)
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}

// begin makes a session and returns its key.
func (s *sessions) begin(user, password string) []byte {
	key := make([]byte, 32)
	now := time.Now()
	rand.Read(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byKey == nil {
		s.byKey = map[[sha256.Size]byte]session{}
	}
	var oldest [sha256.Size]byte
	count := 0
	for id, x := range s.byKey {
		if now.After(x.expires) {
			delete(s.byKey, id)
		} else if x.user == user {
			count++
			if count == 1 || x.expires.Before(s.byKey[oldest].expires) {
				oldest = id
			}
		}
	}
	if count >= maxUserSessions {
		delete(s.byKey, oldest)
	}
	s.byKey[sha256.Sum256(key)] = session{user, sealer(key).Seal(nil, nil, []byte(password), nil), now.Add(sessionLifetime)}
	return key
}

// open returns the login of a request's session, if it has one.
func (s *sessions) open(r *http.Request) (user, password string, ok bool) {
	key := keyOf(r)
	s.mu.Lock()
	x, ok := s.byKey[sha256.Sum256(key)]
	s.mu.Unlock()
	if !ok || time.Now().After(x.expires) {
		return "", "", false
	}
	plain, err := sealer(key).Open(nil, nil, x.sealed, nil)
	return x.user, string(plain), err == nil
}

// end forgets the session of a request.
func (s *sessions) end(r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byKey, sha256.Sum256(keyOf(r)))
}

func (c *call) showSession() error {
	_, _, hasSession := c.sessions.open(c.request)
	return c.replySession(c.account, hasSession)
}

func (c *call) replySession(account *access.Account, hasSession bool) error {
	session := map[string]any{
		"user": account.Name, "role": account.Role.String(), "canLogIn": c.node.TakesPasswords(), "canLogOut": hasSession,
		"takesTokens": c.node.TakesTokens(), "isLimited": account.IsScoped() || account.Send != nil,
	}
	if account.IsScoped() {
		session["edit"] = append([]string{}, account.Edits.Edit...)
	}
	return c.reply(http.StatusOK, session)
}

func (c *call) logIn() error {
	var login struct{ User, Password string }
	if err := c.decode(&login, maxLoginBytes); err != nil {
		return err
	}
	if !c.node.TakesPasswords() {
		return admin.Refuse(http.StatusUnauthorized, "this listener does not accept passwords: see the keys users, oauth and http.sasl")
	}
	if token, ok := dataplane.BearerToken(c.request); ok && login.Password == "" {
		login.Password = token
	}
	if token := amqp.TrimToken(login.Password); c.node.TakesTokens() && amqp.IsJWT(token) {
		login.User = ""
		login.Password = token
	}
	if strings.Contains(login.User, ":") { // HTTP Basic would take the rest for a part of the password.
		return admin.Refuse(http.StatusUnauthorized, "a user name with a colon cannot log in over HTTP")
	}
	basic := c.request.Clone(c.request.Context())
	basic.SetBasicAuth(login.User, login.Password)
	account, err := c.node.Authenticate(basic)
	if err != nil {
		return loginError(err)
	}
	c.sessions.end(c.request)
	http.SetCookie(c.response, newCookie(c.request, c.sessions.begin(admin.CallerOf(account, "").Identity(), login.Password)))
	return c.replySession(account, true)
}

// maxLoginBytes bounds the only body that is read before a login. It has room for a token.
const maxLoginBytes = 24 << 10

func (c *call) logOut() error {
	c.sessions.end(c.request)
	cookie := newCookie(c.request, nil)
	cookie.MaxAge = -1
	http.SetCookie(c.response, cookie)
	c.response.WriteHeader(http.StatusNoContent)
	return nil
}
