package amqp

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/xdg-go/scram"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// scramHash is one of the hashes that SCRAM can use (RFC 5802, RFC 7677).
type scramHash struct {
	mechanism wire.Symbol
	generator scram.HashGeneratorFcn
	size      int
}

// scramHashes returns the supported hashes, in order of preference.
func scramHashes() []scramHash {
	return []scramHash{
		{"SCRAM-SHA-256", scram.SHA256, 32},
		{"SCRAM-SHA-512", scram.SHA512, 64},
		{"SCRAM-SHA-1", scram.SHA1, 20},
	}
}

func scramHashOf(mechanism string) (scramHash, bool) {
	all := scramHashes()
	i := slices.IndexFunc(all, func(h scramHash) bool { return string(h.mechanism) == mechanism })
	if i < 0 {
		return scramHash{}, false
	}
	return all[i], true
}

// Verifier is what a server stores of a password for one SCRAM mechanism. It cannot be used to log
// in.
type Verifier struct {
	Mechanism  string
	Iterations int
	Salt       []byte
	StoredKey  []byte
	ServerKey  []byte
}

// The limits of a verifier. A client computes the iterations at each SCRAM login, and a server at
// each PLAIN login.
const (
	DefaultIterations = 50_000
	MinIterations     = 4096 // RFC 7677, 4
	MaxIterations     = 2_000_000
	maxSalt           = 64
	saltBytes         = 16
)

// MakeVerifiers makes the verifiers of a password, one for each mechanism; 0 iterations is DefaultIterations.
func MakeVerifiers(user, password string, iterations int) ([]Verifier, error) {
	if iterations == 0 {
		iterations = DefaultIterations
	}
	if password == "" {
		return nil, errors.New("the password is empty")
	}
	if _, err := PrepareName(user); err != nil {
		return nil, err
	}
	var all []Verifier
	for _, h := range scramHashes() {
		salt := make([]byte, saltBytes)
		rand.Read(salt)
		v, err := h.verifier(user, password, salt, iterations)
		if err != nil {
			return nil, errors.New("the password has characters that SASL does not allow (RFC 4013)")
		}
		all = append(all, v)
	}
	return all, nil
}

func (h scramHash) verifier(user, password string, salt []byte, iterations int) (Verifier, error) {
	c, err := h.generator.NewClient(user, password, "")
	if err != nil {
		return Verifier{}, err
	}
	k, err := c.GetStoredCredentialsWithError(scram.KeyFactors{Salt: string(salt), Iters: iterations})
	return Verifier{string(h.mechanism), iterations, salt, k.StoredKey, k.ServerKey}, err
}

// String formats the verifier as in the users file:
// MECHANISM$iterations:salt$stored-key:server-key, in base64.
func (v Verifier) String() string {
	b := base64.StdEncoding.EncodeToString
	return v.Mechanism + "$" + strconv.Itoa(v.Iterations) + ":" + b(v.Salt) + "$" + b(v.StoredKey) + ":" + b(v.ServerKey)
}

// ParseVerifier parses the format of Verifier.String.
func ParseVerifier(text string) (Verifier, error) {
	bad := func(what string) (Verifier, error) {
		return Verifier{}, fmt.Errorf("verifier: %s: it is MECHANISM$iterations:salt$key:key, as routectl user add makes it", what)
	}
	if len(text) > 1024 {
		return bad("it is too long")
	}
	parts := strings.Split(text, "$")
	if len(parts) != 3 {
		return bad("it does not have three parts")
	}
	h, ok := scramHashOf(parts[0])
	if !ok {
		return bad("the mechanism is unknown")
	}
	count, salt, ok1 := strings.Cut(parts[1], ":")
	stored, server, ok2 := strings.Cut(parts[2], ":")
	if !ok1 || !ok2 {
		return bad("a colon is missing")
	}
	v := Verifier{Mechanism: parts[0]}
	var err error
	if v.Iterations, err = strconv.Atoi(count); err != nil || v.Iterations < MinIterations || v.Iterations > MaxIterations {
		return bad(fmt.Sprintf("the iterations are a number from %d to %d", MinIterations, MaxIterations))
	}
	for _, f := range []struct {
		text string
		to   *[]byte
		min  int
		max  int
	}{{salt, &v.Salt, 8, maxSalt}, {stored, &v.StoredKey, h.size, h.size}, {server, &v.ServerKey, h.size, h.size}} {
		if *f.to, err = base64.StdEncoding.Strict().DecodeString(f.text); err != nil || len(*f.to) < f.min || len(*f.to) > f.max {
			return bad("a salt or key is not valid base64")
		}
	}
	return v, nil
}

// Logins holds the users that a server knows by their passwords. It is immutable and safe for
// concurrent use.
//
// An unknown name gets the same exchange, and takes the same time, as a wrong password. Its salt is
// derived from the name and a secret, and its iteration count is the most common one.
type Logins struct {
	users      map[string]*login
	spellings  map[string]string // stored names that are not normalised, by their normalised form
	secret     []byte
	iterations int
	gate       chan struct{} // bounds how many passwords are hashed at once
}

type login struct {
	byMechanism map[string]Verifier
	// the MAC of the correct password, so that it is hashed only once in a process
	proven atomic.Pointer[[sha256.Size]byte]
}

// NewLogins returns the logins for the verifiers of each user. The salts of unknown names are
// derived from secret. If it is empty, a random secret is used, and those salts change at a
// restart.
func NewLogins(secret []byte, verifiers map[string][]Verifier) *Logins {
	if len(secret) == 0 {
		secret = make([]byte, 32)
		rand.Read(secret)
	}
	l := &Logins{
		users: map[string]*login{}, spellings: map[string]string{}, secret: secret,
		gate: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
	}
	counts := map[int]int{}
	for user, list := range verifiers {
		u := &login{byMechanism: map[string]Verifier{}}
		for _, v := range list {
			u.byMechanism[v.Mechanism] = v
			counts[v.Iterations]++
		}
		if len(list) > 0 {
			l.users[user] = u
			l.addSpelling(user)
		}
	}
	l.iterations = DefaultIterations
	for n, users := range counts {
		if best := counts[l.iterations]; users > best || (users == best && n > l.iterations) {
			l.iterations = n
		}
	}
	return l
}

func (l *Logins) mac(what string, parts ...string) [sha256.Size]byte {
	m := hmac.New(sha256.New, l.secret)
	for _, p := range append([]string{what}, parts...) {
		fmt.Fprintf(m, "%d:", len(p))
		m.Write([]byte(p))
	}
	return [sha256.Size]byte(m.Sum(nil))
}

// verifier returns a user's verifier. For an unknown name it returns a fake verifier that no
// password matches.
func (l *Logins) verifier(user string, h scramHash) Verifier {
	salt := l.mac("salt", string(h.mechanism), user)
	key := l.mac("key", string(h.mechanism), user)
	v := Verifier{string(h.mechanism), l.iterations, salt[:saltBytes], make([]byte, h.size), make([]byte, h.size)}
	copy(v.StoredKey, key[:])
	copy(v.ServerKey, key[:])
	if u := l.users[user]; u != nil {
		if own, ok := u.byMechanism[v.Mechanism]; ok {
			return own
		}
	}
	return v
}

// Check reports whether password is the user's password. It computes the iterations, unless the
// same password was correct before.
func (l *Logins) Check(user, password string) bool {
	user = l.Name(user)
	u := l.users[user]
	mac := l.mac("proven", user, password)
	if u != nil {
		if p := u.proven.Load(); p != nil && subtle.ConstantTimeCompare(p[:], mac[:]) == 1 {
			return true
		}
	}
	l.gate <- struct{}{}
	defer func() { <-l.gate }()
	h := scramHashes()[0]
	if u != nil {
		for _, other := range scramHashes() { // the first that the user has
			if _, ok := u.byMechanism[string(other.mechanism)]; ok {
				h = other
				break
			}
		}
	}
	want := l.verifier(user, h)
	got, err := h.verifier("", password, want.Salt, want.Iterations)
	if err != nil { // The password has invalid characters. Take as long as for a wrong password.
		h.verifier("", "-", want.Salt, want.Iterations)
		return false
	}
	if subtle.ConstantTimeCompare(got.StoredKey, want.StoredKey) != 1 || u == nil {
		return false
	}
	u.proven.Store(&mac)
	return true
}

// maxSASLMessage limits the size of a peer's message in one step of a login.
const maxSASLMessage = 4096

// SCRAM returns the server side of the named SCRAM mechanism (RFC 5802), and false if there is no
// such mechanism.
func (l *Logins) SCRAM(mechanism string) (engine.Mechanism, bool) {
	h, ok := scramHashOf(mechanism)
	if !ok {
		return engine.Mechanism{}, false
	}
	return engine.Mechanism{Name: h.mechanism, Start: func() engine.Exchange {
		server, err := h.generator.NewServer(func(user string) (scram.StoredCredentials, error) {
			v := l.verifier(l.Name(user), h)
			return scram.StoredCredentials{
				KeyFactors: scram.KeyFactors{Salt: string(v.Salt), Iters: v.Iterations}, StoredKey: v.StoredKey, ServerKey: v.ServerKey,
			}, nil
		})
		if err != nil {
			return failing{err}
		}
		return &scramServer{logins: l, conv: server.NewConversation()}
	}}, true
}

type failing struct{ err error }

func (f failing) Step([]byte) ([]byte, string, bool, error) { return nil, "", false, f.err }

type scramServer struct {
	logins  *Logins
	conv    *scram.ServerConversation
	started bool
}

// Step sends the server's final message with the outcome, as additional data (RFC 4422, 3.6; AMQP
// 1.0 part 5, 5.3.3.5).
func (s *scramServer) Step(response []byte) ([]byte, string, bool, error) {
	if !s.started && len(response) == 0 {
		s.started = true
		return []byte{}, "", false, nil
	}
	s.started = true
	if len(response) > maxSASLMessage {
		return nil, "", false, fmt.Errorf("%w: a SCRAM message of %d bytes", engine.ErrAuthentication, len(response))
	}
	out, err := s.conv.Step(string(response))
	user := s.conv.Username()
	switch {
	case err != nil:
		return nil, "", false, LoginFailure(user, reasonText(err))
	case !s.conv.Done():
		return []byte(out), "", false, nil
	case !s.conv.Valid():
		return nil, "", false, LoginFailure(user, "wrong user name or password")
	case s.conv.AuthzID() != "" && s.conv.AuthzID() != user:
		return nil, "", false, LoginFailure(user, "logging in on behalf of another user is not supported")
	}
	return []byte(out), s.logins.Name(user), true, nil
}

// reasonText returns the text of a SCRAM error, without the part that quotes the peer.
func reasonText(err error) string {
	text, _, _ := strings.Cut(err.Error(), ":")
	return clip(text)
}

// clip truncates a peer's text for the log.
func clip(s string) string {
	if len(s) > 100 {
		return s[:100] + "…"
	}
	return s
}

// scramClient is the client side.
type scramClient struct {
	conv *scram.ClientConversation
	err  error // the error of an earlier step, after which no later step proves anything
}

func newSCRAMClient(mechanism, user, password string) (*scramClient, error) {
	h, ok := scramHashOf(mechanism)
	if !ok {
		return nil, fmt.Errorf("no mechanism %s", mechanism)
	}
	c, err := h.generator.NewClient(user, password, "")
	if err != nil {
		return nil, errors.New("user or password have characters that SASL does not allow (RFC 4013)")
	}
	return &scramClient{conv: c.NewConversation()}, nil
}

func (c *scramClient) first() ([]byte, error) {
	s, err := c.conv.Step("")
	return []byte(s), err
}

var errServerUnproven = errors.New("the server has not proven that it knows the password")

// respond answers a challenge. If the challenge is the server's final message, the answer is empty.
func (c *scramClient) respond(challenge []byte) ([]byte, error) {
	var answer string
	switch {
	case c.err != nil:
	case len(challenge) > maxSASLMessage:
		c.err = fmt.Errorf("a challenge of %d bytes", len(challenge))
	default:
		if c.err = checkIterations(string(challenge)); c.err != nil {
			break
		}
		var err error
		if answer, err = c.conv.Step(string(challenge)); err != nil {
			c.err = errors.New(reasonText(err))
		}
	}
	return []byte(answer), c.err
}

// checkIterations refuses an iteration count that would make us hash for hours.
func checkIterations(challenge string) error {
	for part := range strings.SplitSeq(challenge, ",") {
		if n, ok := strings.CutPrefix(part, "i="); ok {
			if v, err := strconv.Atoi(n); err == nil && v > MaxIterations {
				return fmt.Errorf("the server requires %d iterations", v)
			}
		}
	}
	return nil
}

// finish checks the server's final message, which may come with the outcome.
func (c *scramClient) finish(additional []byte) error {
	if len(additional) > 0 && !c.conv.Done() {
		if _, err := c.respond(additional); err != nil {
			return err
		}
	}
	if c.err != nil {
		return c.err
	}
	if !c.conv.Valid() {
		return errServerUnproven
	}
	return nil
}
