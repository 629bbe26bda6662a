package linkroute

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// A broker may log a connection in by its certificate, whatever SASL says. At a hop with login: client,
// anybody would then be the router. So the router lends its certificate to a client only if the client
// has given a password or a token, and that address has refused a login with the certificate and a
// random password. Any other client is dialled without the certificate.

const (
	// recheckAfter is the age at which an answer is checked again, while clients go on using it. They
	// do not use one of twice that age.
	recheckAfter = 10 * time.Minute

	// retryCheckAfter is how long an unclear answer is used. A passing fault must not lock clients out.
	retryCheckAfter = 5 * time.Second

	// checkLoginWithin is twice the time by which RabbitMQ delays a refusal.
	checkLoginWithin = 6 * time.Second

	// checkUserPrefix lets operators recognise the check in a broker's log.
	checkUserPrefix = "fingerpost-check-"
)

// These say why the certificate is withheld.
var (
	errNoSecret       = errors.New("they have given no password or token, so the broker could take them for the router")
	errTakesAnySecret = errors.New("the broker accepts any password with that certificate, so they would be logged in as the router; " +
		"make the broker check passwords")
)

// loanKey identifies the clients that get the same decision.
type loanKey struct {
	hop, address, webSocket string
	mechanism               string          // empty for clients without a password or a token
	outdated                <-chan struct{} // see amqp.DialOptions.Outdated
}

// passwordCheck is one login with a random password.
type passwordCheck struct {
	began      time.Time
	knownSince time.Time     // when the check that got this answer began: see keepAnswer
	isRepeated bool          // a later check will replace this one; Router.mu guards it
	done       chan struct{} // closed when the following fields are set

	dialError error // why the address could not be reached, or nil
	doubt     error // why the broker is not known to check passwords, or nil
	expires   time.Time
}

// withholding is the latest client of a loanKey that was dialled without the certificate.
type withholding struct {
	reason error
	at     time.Time
}

// dialLending calls dial with or without the hop's certificate. The caller holds no lock.
func (r *Router) dialLending(ctx context.Context, d *dialling, o amqp.DialOptions, dial dialFunc) error {
	key := loanKey{hop: d.broker.Name, address: o.Address, webSocket: o.WebSocket, outdated: o.Outdated}
	doubt := errNoSecret
	if o.Passed.HasSecret() {
		key.mechanism = o.Passed.Mechanism()
		check := r.passwordCheckFor(key, d, o)
		select {
		case <-check.done:
		case <-ctx.Done():
			return ctx.Err()
		}
		d.client.RestartHandshakeTimeout()
		if check.dialError != nil {
			return check.dialError
		}
		doubt = check.doubt
	}
	if doubt == nil {
		r.noteLoan(key, nil)
		return d.dialInTime(ctx, o, dial)
	}
	err := d.dialInTime(ctx, o.WithoutCertificate(), dial)
	isRefused := mayLackCertificate(err) && amqp.ProbeWithin(ctx, o, d.timeout()) == nil
	if isRefused || d.client != nil { // Other protocols never get the certificate, and most need none.
		r.noteLoan(key, doubt)
	}
	if isRefused { // The broker answers whoever shows the certificate, so it is not down.
		return fmt.Errorf("%w: the broker requires a certificate, and the router does not show its own for such clients: %w",
			engine.ErrAuthentication, doubt)
	}
	return err
}

// mayLackCertificate reports whether a broker has taken the socket, and has then ended the connection
// without a word of AMQP. Not every broker sends a TLS alert, and a reset can overtake one.
func mayLackCertificate(err error) bool {
	if e, ok := errors.AsType[*net.OpError](err); ok && e.Op == "dial" {
		return false
	}
	isOutOfTime := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, amqp.ErrHandshakeTimeout)
	return amqp.IsUnreachable(err) && !isOutOfTime
}

// passwordCheckFor returns the check that decides for a client, which may still be under way. It starts
// one if that is due. The goroutines end when the router stops.
func (r *Router) passwordCheckFor(key loanKey, d *dialling, o amqp.DialOptions) *passwordCheck {
	lostAt := r.Addresses.LostAt(key.hop, key.address) // The broker may have come back with other settings.
	r.mu.Lock()
	defer r.mu.Unlock()
	check := r.passwordChecks[key]
	switch {
	case check == nil || !check.knownSince.After(lostAt) || (wake.IsClosed(check.done) && isPast(check.expires)):
		maps.DeleteFunc(r.passwordChecks, func(k loanKey, _ *passwordCheck) bool { return wake.IsClosed(k.outdated) })
		check = newPasswordCheck()
		r.passwordChecks[key] = check
		go check.run(r.stopped, d.checkOptions(o), d.timeout())
	case time.Since(check.began) >= recheckAfter && !check.isRepeated:
		check.isRepeated = true
		go func() {
			next := newPasswordCheck()
			next.run(r.stopped, d.checkOptions(o), d.timeout())
			if e, ok := errors.AsType[net.Error](next.doubt); ok && e.Timeout() {
				next.keepAnswer(check)
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			if r.passwordChecks[key] == check {
				r.passwordChecks[key] = next
			}
		}()
	}
	return check
}

// checkOptions replaces all that a client has chosen, except its mechanism. Otherwise a client could
// bring about a refusal that has nothing to do with the password.
func (d *dialling) checkOptions(o amqp.DialOptions) amqp.DialOptions {
	host, _, _ := net.SplitHostPort(o.Address)
	o.Engine.Hostname = cmp.Or(d.broker.VirtualHost, host)
	o.Client = nil
	o.Passed = o.Passed.WithLogin(checkUserPrefix+rand.Text(), rand.Text())
	return o
}

func newPasswordCheck() *passwordCheck {
	at := time.Now()
	return &passwordCheck{began: at, knownSince: at, done: make(chan struct{})}
}

// keepAnswer renews an earlier answer, for a repeated check that has timed out. A broker may ask a slow
// LDAP server about the random user, although its real users do not need that server.
func (c *passwordCheck) keepAnswer(earlier *passwordCheck) {
	c.doubt = earlier.doubt
	c.knownSince = earlier.knownSince
	c.expires = time.Now().Add(2 * recheckAfter)
}

// run tries the login. Only the SASL outcome "auth" proves that passwords are checked.
func (c *passwordCheck) run(ctx context.Context, o amqp.DialOptions, dialTimeout time.Duration) {
	defer close(c.done)
	dialling, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	nc, err := amqp.DialTransport(dialling, o)
	if err != nil {
		c.dialError = err
		return
	}
	defer nc.Close()
	loggingIn, cancel := context.WithTimeout(ctx, checkLoginWithin)
	defer cancel()
	err = amqp.Login(loggingIn, nc, o)
	c.expires = time.Now().Add(2 * recheckAfter)
	switch refusal, ok := errors.AsType[*engine.LoginError](err); {
	case ok && refusal.Code == wire.SASLAuth:
	case err == nil:
		c.doubt = errTakesAnySecret
	default:
		c.doubt = fmt.Errorf("the broker has not refused a wrong password explicitly, so it may not check passwords: %w", err)
		c.expires = time.Now().Add(retryCheckAfter)
	}
}

// noteLoan records why a client has not got the certificate, or that it has if reason is nil.
func (r *Router) noteLoan(key loanKey, reason error) {
	r.mu.Lock()
	r.forgetOldWithholdings()
	_, isKnown := r.withheld[key]
	delete(r.withheld, key)
	if reason != nil {
		r.withheld[key] = withholding{reason, time.Now()}
	}
	r.mu.Unlock()
	if reason != nil && !isKnown {
		r.Log.Warn("the router's certificate is withheld from passed clients", "hop", key.hop, "at", key.address, "reason", reason)
	}
}

// forgetOldWithholdings drops what is no longer reported. The caller holds Router.mu.
func (r *Router) forgetOldWithholdings() {
	maps.DeleteFunc(r.withheld, func(k loanKey, w withholding) bool { return wake.IsClosed(k.outdated) || time.Since(w.at) >= shownFor })
}

// withheldCertificates returns a warning for each hop that has lately been dialled without its
// certificate. The caller holds Router.mu.
func (r *Router) withheldCertificates() (all []problem.Problem) {
	r.forgetOldWithholdings()
	findings := map[string][]problem.Finding{}
	for key, w := range r.withheld {
		findings[key.hop] = append(findings[key.hop], problem.Finding{
			Reason: "clients are passed to " + key.address + " without the router's certificate",
			Error:  fmt.Sprint(w.reason),
		})
	}
	for _, hop := range slices.Sorted(maps.Keys(findings)) {
		slices.SortFunc(findings[hop], func(a, b problem.Finding) int { return strings.Compare(a.String(), b.String()) })
		p := problem.Problem{Severity: problem.SeverityWarning, Type: problem.TypeHop, Name: hop, State: admin.CertificateWithheld}
		all = append(all, p.With(slices.Compact(findings[hop])...))
	}
	return all
}
