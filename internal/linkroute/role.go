package linkroute

// isWorking reports whether the far end carries its link's messages, or will carry them as the
// link's first far end.
func (far *farEnd) isWorking() bool { return !far.isDetaching && !far.isMove() && !far.isStandby() }

// isAdditional reports whether the far end serves addresses of an anonymous sender, beside that
// link's main far end.
func (far *farEnd) isAdditional() bool {
	l := far.link
	return l != nil && l.isAnonymous() && l.isOther(far)
}

// isStandby reports whether the far end is its link's standby.
func (far *farEnd) isStandby() bool {
	return far.link != nil && far.link.standby != nil && far.link.standby.far == far
}
