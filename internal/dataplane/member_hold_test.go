package dataplane

import "testing"

func TestMemberVerdict(t *testing.T) {
	for _, c := range []struct {
		name  string
		facts memberCase
		want  memberVerdict
	}{
		{"a member that has joined routes", memberCase{isShared: true, hasJoined: true, isUnread: true, holdsAll: true}, memberRoutes},
		{"a removed router returns a message", memberCase{enrolment: removed, hasReceiver: true}, memberReturns},
		{"a removed router routes a reply", memberCase{enrolment: removed, isReply: true}, memberRoutes},
		{"a removed router routes what no credit slows", memberCase{enrolment: removed, isShared: true, lacksCredit: true}, memberRoutes},
		{"an unlisted router holds the link", memberCase{enrolment: unlisted, isShared: true, holdsAll: true}, memberHoldsLink},
		{"an unlisted router routes a reply", memberCase{enrolment: unlisted, isReply: true}, memberRoutes},
		{"at first even a message with a receiver waits", memberCase{isShared: true, holdsAll: true, hasReceiver: true}, memberHoldsBriefly},
		{"an address outside the cluster does not wait", memberCase{holdsAll: true, isUnread: true}, memberRoutes},
		{"a source's stream does not wait", memberCase{isShared: true, holdsAll: true, cannotBeHeld: true}, memberRoutes},
		{"what no credit slows does not wait", memberCase{isShared: true, holdsAll: true, lacksCredit: true}, memberRoutes},
		{"later a message with a receiver is routed", memberCase{isShared: true, hasReceiver: true}, memberRoutes},
		{"later a message that nobody would read waits alone", memberCase{isShared: true, isUnread: true}, memberHoldsMessage},
		{"later a future dead letter waits alone", memberCase{isShared: true, isLetter: true}, memberHoldsMessage},
		{"later a message without a route goes on", memberCase{isShared: true}, memberRoutes},
	} {
		if got := c.facts.verdict(); got != c.want {
			t.Errorf("%s: the verdict is %d, want %d", c.name, got, c.want)
		}
	}
}

func TestMemberVerdictBeforeStore(t *testing.T) {
	for _, c := range []struct {
		name                    string
		facts                   memberCase
		whileWriting, ifFailing memberVerdict
	}{
		{"an unsettled message", memberCase{}, memberHoldsBriefly, memberHoldsLink},
		{"a pre-settled message", memberCase{isSettled: true}, memberHoldsBriefly, memberRoutes},
		{"a message that no credit slows", memberCase{isSettled: true, lacksCredit: true}, memberRoutes, memberRoutes},
		{"a source's stream", memberCase{cannotBeHeld: true}, memberStoresFirst, memberHoldsLink},
		{"a source's pre-settled stream", memberCase{isSettled: true, cannotBeHeld: true}, memberRoutes, memberRoutes},
	} {
		if got := c.facts.verdictBeforeStore(false); got != c.whileWriting {
			t.Errorf("%s, during the write: the verdict is %d, want %d", c.name, got, c.whileWriting)
		}
		if got := c.facts.verdictBeforeStore(true); got != c.ifFailing {
			t.Errorf("%s, after a failed write: the verdict is %d, want %d", c.name, got, c.ifFailing)
		}
	}
}
