package engine

// Obstacle is a way in which a peer prevents us from sending.
type Obstacle uint8

// The obstacles, from the narrowest to the widest.
const (
	NoObstacle   Obstacle = iota
	NoCredit              // the link has no credit for its next delivery
	WindowClosed          // the session's window is closed, or the peer has not begun the session
	OutputFull            // the peer has not read what was written to it
)

// Obstacle returns the widest obstacle that affects all links of the session.
func (s *Session) Obstacle() Obstacle {
	switch {
	case !s.conn.hasRoom():
		return OutputFull
	case s.remoteWindow == 0:
		return WindowClosed
	}
	return NoObstacle
}

// Obstacle returns the widest obstacle of a sending link. Waiting for the next bytes of a streamed
// delivery is not an obstacle, because the peer is not the cause.
func (l *Link) Obstacle() Obstacle {
	if o := l.session.Obstacle(); o != NoObstacle || l.credit > 0 || l.out != nil {
		return o
	}
	return NoCredit
}

// IsReceiving reports whether a delivery from the peer is begun and not complete.
func (l *Link) IsReceiving() bool { return l.incoming != nil || l.skipping }

// IsSending reports whether a delivery on the link is begun and not complete.
func (l *Link) IsSending() bool { return l.out != nil }

// Unsent returns how many bytes of a begun delivery are still to be encoded, without those of a Source.
func (l *Link) Unsent() int {
	if l.out == nil {
		return 0
	}
	return len(l.run.left.parts[0]) + len(l.run.left.parts[1])
}
