package amqp

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
)

// unreadLimit keeps a renewal from waiting behind messages on a slow network. A proxy hides from the socket how much is
// under way. So the connection asks: the answer to a session's begin shows that the peer has read all before it.
//
//	encoded - read <= window = what the peer has lately read in one period
//
// This holds only in a token's last minutes, which a connection with a usual token never reaches. It ends at the last
// call, since a broker may check the token at a begin.
type unreadLimit struct {
	read, window uint64 // bytes; the window is 0 while there is no limit

	periodFrom  uint64 // read, when the period began
	periodBegan time.Time

	question *engine.Session // nil unless an answer is awaited
	askedAt  uint64          // its place in the stream
}

const (
	// leastWindow is where the window starts. It about doubles with each round trip.
	leastWindow = 256 << 10

	// longestPeriod is well above a round trip, and well below the pause of a renewal.
	longestPeriod = 2 * time.Second
)

// advance takes an answer, moves the engine's limit, and asks again when half of the window is used.
func (u *unreadLimit) advance(e *engine.Conn, t Token) {
	now := time.Now()
	if u.question != nil && u.question.Begun() {
		u.question.End(nil)
		u.question = nil
		u.noteRead(now, min(t.Expiry.Sub(t.RenewAt)/4, longestPeriod))
	}
	isLimited := e.IsOpen() && t.Expiry.Sub(now) < lastResort && now.Before(t.LastCall())
	if isLimited && u.window == 0 {
		u.read, u.periodFrom, u.periodBegan, u.window = e.Encoded(), e.Encoded(), now, leastWindow
	}
	if isLimited {
		e.LimitTransfers(u.read + u.window)
	}
	if isLimited && u.question == nil && e.Encoded() >= u.read+u.window/2 {
		u.askedAt = e.Encoded()
		u.question, _ = e.Begin()
		isLimited = u.question != nil // No channel is free.
	}
	if !isLimited && u.window > 0 {
		u.window = 0
		e.LimitTransfers(0)
	}
}

// noteRead sizes the window by an answer.
func (u *unreadLimit) noteRead(now time.Time, period time.Duration) {
	if u.window == 0 || u.askedAt < u.read {
		return
	}
	u.read = u.askedAt
	bytes, elapsed := u.read-u.periodFrom, now.Sub(u.periodBegan)
	if elapsed <= period {
		u.window = max(u.window, bytes)
		return
	}
	u.window = max(uint64(float64(bytes)*float64(period)/float64(elapsed)), leastWindow)
	u.periodFrom, u.periodBegan = u.read, now
}
