package amqp

import (
	"errors"
	"os"
	"time"
)

// A connection that is parked has no goroutine until its peer sends something. Every tick parks it, so
// a message pays nothing for telling idle connections from busy ones. Ticks come early at first, and
// twice as late after each wake-up, so a busy connection soon loses only microseconds in longestTick.

// firstPark is about the time in which a client attaches its links. The stacks of new connections then
// serve those that follow.
const firstPark = 25 * time.Millisecond

// parking is guarded by the connection's lock.
type parking struct {
	ended    func(error)   // see serveThen; nil if the connection is never parked
	patience time.Duration // from the open, or a wake-up, to the next tick
	isAsked  bool          // the read deadline has been set to make the reader park
	wake     func()        // nil unless the connection is parked
}

// errParked ends the goroutine of a connection that is parked.
var errParked = errors.New("parked")

// serveThen is Serve for a caller that need not wait. It may return while the connection lives on, and
// calls ended when that is over.
func (c *Conn) serveThen(ended func(error)) {
	if !c.in.CanWatch() {
		ended(c.Serve())
		return
	}
	c.mu.Lock() // A dial that is given up may abort the connection meanwhile.
	c.parking = parking{ended: ended, patience: firstPark}
	c.mu.Unlock()
	c.start()
	c.read()
}

func (c *Conn) read() {
	if err := c.readLoop(); err != errParked {
		c.parking.ended(c.finish(err))
	}
}

// askToPark interrupts the reader. Called under the lock.
func (c *Conn) askToPark() {
	switch p := &c.parking; {
	case p.ended == nil || c.closing || c.cause != nil:
	case p.wake == nil:
		p.isAsked = true
		c.nc.SetReadDeadline(time.Unix(1, 0))
	case c.nc.SetReadDeadline(time.Time{}) != nil: // Whoever has dialled the socket has closed it.
		p.wake()
	}
}

// handleReadFailure returns errParked if it has parked the connection, nil if reading goes on, and
// otherwise why the connection ends.
func (c *Conn) handleReadFailure(err error) error {
	c.mu.Lock()
	p := &c.parking
	if !p.isAsked || c.cause != nil || !errors.Is(err, os.ErrDeadlineExceeded) {
		c.mu.Unlock()
		return c.readError(err)
	}
	defer c.mu.Unlock()
	p.isAsked = false
	if c.closing { // The close has set its own deadline.
		return nil
	}
	c.nc.SetReadDeadline(time.Time{})
	p.wake, err = c.in.Watch(c.resume)
	if err != nil { // The goroutine stays until the next tick.
		return nil
	}
	return errParked
}

// resume is the goroutine of a connection that was parked.
func (c *Conn) resume() {
	c.mu.Lock()
	p := &c.parking
	p.wake, p.patience = nil, min(2*p.patience, longestTick)
	if p.patience < time.Until(c.tickAt) {
		c.scheduleTick(p.patience)
	}
	c.mu.Unlock()
	c.read()
}

// setReadDeadline ends the reader's wait at a time. Called under the lock.
func (c *Conn) setReadDeadline(at time.Time) {
	c.nc.SetReadDeadline(at)
	if wake := c.parking.wake; wake != nil {
		wake()
	}
}
