package app

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/internal/web"
)

// certificates lists the certificates that the router serves or presents. It reads the certificates
// in use, not their files, because a changed file may have been refused.
func (a *App) certificates() (all []web.Certificate) {
	s := a.secret
	s.mu.Lock()
	defer s.mu.Unlock()
	add := func(key, file string, t *tls.Config) {
		if t != nil && len(t.Certificates) > 0 {
			all = append(all, describeChain(key, file, t.Certificates[0]))
		}
	}
	for key, l := range s.config.withTLS() {
		if inUse := s.tls[key]; inUse != nil {
			add(key, l.TLS.Cert, inUse.Load())
		}
	}
	for i, h := range s.config.Hops {
		if at, err := parsePeer(h.URL); err == nil && s.hops.By[dataplane.HopKey(at)] != nil {
			add(fmt.Sprintf("hops[%d]", i), h.Cert, s.hops.By[dataplane.HopKey(at)].TLS)
		}
	}
	if a.nats != nil {
		add("nats.tls", a.config.NATS.TLS.Cert, a.nats.TLS())
	}
	return all
}

// certificates lists the certificates that a router with this configuration would use.
func (c *Config) certificates() (all []web.Certificate) {
	add := func(key, certFile, keyFile string) {
		if chain, _, err := keyPair(certFile, keyFile); err == nil {
			all = append(all, describeChain(key, certFile, chain))
		}
	}
	for key, l := range c.withTLS() {
		add(key, l.TLS.Cert, l.TLS.Key)
	}
	for i, h := range c.Hops {
		add(fmt.Sprintf("hops[%d]", i), h.Cert, h.Key)
	}
	add("nats.tls", c.NATS.TLS.Cert, c.NATS.TLS.Key)
	return all
}

// describeChain finds the period in which all certificates of a chain are valid.
func describeChain(key, file string, chain tls.Certificate) web.Certificate {
	whole := web.Certificate{Key: key, File: file}
	for _, der := range chain.Certificate {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			continue
		}
		if c.NotBefore.After(whole.Begins) {
			whole.Begins = c.NotBefore
		}
		if whole.Expires.IsZero() || c.NotAfter.Before(whole.Expires) {
			whole.Expires = c.NotAfter
		}
	}
	return whole
}

// expiryNotice is how long before its expiry a certificate gets a warning, as in the alert.
const expiryNotice = 14 * 24 * time.Hour

func certificateProblems(certificates []web.Certificate, now time.Time) (all []problem.Problem) {
	const renew = "replace it with a renewed certificate"
	for _, c := range certificates {
		add := func(severity, state, format, advice string, date time.Time) {
			reason := fmt.Sprintf(format, c.File, date.Format(time.RFC3339))
			all = append(all, problem.Problem{Severity: severity, Type: problem.TypeCertificate, Name: c.Key, State: state, Reason: reason, Advice: advice})
		}
		switch {
		case now.After(c.Expires):
			add(problem.SeverityError, "expired", "%s expired at %s, so peers refuse it", renew, c.Expires)
		case now.Before(c.Begins):
			add(problem.SeverityError, "not-yet-valid",
				"%s is not yet valid, so peers refuse it until %s", "check this host's clock, or replace the certificate", c.Begins)
		case c.Expires.Sub(now) < expiryNotice:
			add(problem.SeverityWarning, "expiring", "%s expires at %s", renew, c.Expires)
		}
	}
	return all
}

// warnOfCertificates logs the certificates that peers refuse now.
func warnOfCertificates(log *slog.Logger, problems []problem.Problem) {
	for _, p := range problems {
		if p.Severity == problem.SeverityError {
			log.Warn("a certificate is not valid", "key", p.Name, "reason", p.Text())
		}
	}
}
