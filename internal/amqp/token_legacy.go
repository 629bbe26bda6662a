package amqp

import "time"

// Token is forwarder.Token, so these methods are released API. The router does not call them.

// IsDue reports whether the token is old enough to be replaced, or has expired.
func (t Token) IsDue() bool { return !t.RenewAt.IsZero() && !time.Now().Before(t.RenewAt) }

const lateSpan = 2 * time.Minute

// IsLate reports whether the token is due, and expires within two minutes.
//
// Deprecated: No rule of a renewal depends on it.
func (t Token) IsLate() bool { return t.IsDue() && time.Until(t.Expiry) < lateSpan }

// LastCall returns the time at which a third of the period in which IsLate is true remains.
//
// Deprecated: No rule of a renewal depends on it.
func (t Token) LastCall() time.Time {
	return t.Expiry.Add(-min(t.Expiry.Sub(t.RenewAt), lateSpan) / 3)
}

// IsPastLastCall reports whether LastCall has come.
//
// Deprecated: No rule of a renewal depends on it.
func (t Token) IsPastLastCall() bool { return t.IsDue() && !time.Now().Before(t.LastCall()) }

// SafeFrom returns the time 10 s after the expiry.
//
// Deprecated: No rule of a renewal depends on it.
func (t Token) SafeFrom() time.Time { return t.Expiry.Add(10 * time.Second) }

// IsExpiring reports whether the time is between LastCall and SafeFrom.
//
// Deprecated: Use HasExpired.
func (t Token) IsExpiring() bool { return t.IsPastLastCall() && time.Now().Before(t.SafeFrom()) }

// DrainTimeout returns RetryDelay, or 5 s if that is less.
//
// Deprecated: No rule of a renewal depends on it.
func (t Token) DrainTimeout() time.Duration { return min(t.RetryDelay(), 5*time.Second) }

// RoundEnd returns the time after RetryDelay from now.
//
// Deprecated: No rule of a renewal depends on it.
func (t Token) RoundEnd() time.Time { return time.Now().Add(t.RetryDelay()) }
