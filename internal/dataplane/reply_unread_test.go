package dataplane_test

import (
	"slices"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

const isRefusedReply = "rejected amqp:resource-limit-exceeded"

// replyLinks are the ways in which a service sends its replies. Each returns the link for the next one.
var replyLinks = map[string]func(*router) func(address string) *manualClient{
	"an anonymous link": func(r *router) func(string) *manualClient {
		s := r.send("")
		return func(string) *manualClient { return s }
	},
	"a link for each caller": func(r *router) func(string) *manualClient {
		links := map[string]*manualClient{}
		return func(address string) *manualClient {
			if links[address] == nil {
				links[address] = r.send(address)
			}
			return links[address]
		}
	},
	"a link for each reply": func(r *router) func(string) *manualClient {
		var last *manualClient
		return func(address string) *manualClient {
			if last != nil {
				last.close()
			}
			last = r.send(address)
			return last
		}
	},
}

func TestOnlyACallersOwnBacklogDecidesOnItsReply(t *testing.T) {
	const limit = 12
	o := dataplane.Options{LinkCredit: 2, SoftQueue: 2, HardQueue: limit}
	for kind, open := range dynamicAddresses {
		for way, connect := range replyLinks {
			t.Run(kind+"/"+way, func(t *testing.T) {
				atEachDistance(t, o, func(t *testing.T, callers, services *router) {
					silent, receiveLate := open(callers)
					healthy, receive := open(callers)
					linkTo := connect(services)
					for i := range limit {
						s := linkTo(silent)
						s.wantAcceptedAtOnce(s.put(withNumber(silent, i), false))
					}
					pass(time.Second)
					began := time.Now()
					for i := range 3 {
						linkTo(silent).mustSend(withNumber(silent, limit+i), isRefusedReply)
						linkTo(healthy).mustSend(withNumber(healthy, i), "accepted")
					}
					if took := time.Since(began); took > 0 {
						t.Errorf("the service has waited %v", took)
					}
					if !slices.ContainsFunc(callers.node.Links(), func(l dataplane.Link) bool { return l.Address == silent && l.UnreadReplies == limit }) {
						t.Error("no link shows the unread replies")
					}
					receive().accepts().wantReplies(3)
					receiveLate().accepts().wantReplies(limit)
					callers.wantRepliesLost(0)
				})
			})
		}
	}
}

func TestACallersLimitCountsBytesAndUnsettledReplies(t *testing.T) {
	const limit, size = 8, 10_000
	for name, c := range map[string]struct {
		options dataplane.Options
		credit  uint32
	}{
		"bytes":            {options: dataplane.Options{SoftQueueBytes: size, HardQueueBytes: limit * size}},
		"unsettled copies": {options: dataplane.Options{SoftQueue: limit / 2, HardQueue: limit}, credit: 100},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, c.options)
			caller, s := r.recv("", asDynamic), r.send("")
			caller.credit(c.credit)
			for range limit {
				s.wantAcceptedAtOnce(s.put(large(caller.source.Address, size), false))
			}
			s.mustSend(large(caller.source.Address, size), isRefusedReply)
		})
	}
}

func TestACallerThatReadsSlowsAFasterServiceAndGetsAll(t *testing.T) {
	const replies = 40
	atEachDistance(t, dataplane.Options{SoftQueue: 2, HardQueue: 4}, func(t *testing.T, callers, services *router) {
		caller, s := callers.recv("", asDynamic), services.send("")
		var sent []*dispatch
		for i := range replies {
			sent = append(sent, s.put(withNumber(caller.source.Address, i), false))
		}
		for i := range replies {
			caller.credit(1)
			pass(800 * time.Millisecond)
			caller.accept(caller.message(i))
		}
		s.wantAccepted(sent...)
		caller.wantReplies(replies)
	})
}

func TestPreSettledRepliesThatNobodyReadsStopNoOtherCaller(t *testing.T) {
	const limit = 12
	atEachDistance(t, dataplane.Options{LinkCredit: 2, SoftQueue: 2, HardQueue: limit}, func(t *testing.T, callers, services *router) {
		silent, healthy, s := callers.recv("", asDynamic), callers.recv("", asDynamic).accepts(), services.send("")
		began := time.Now()
		for i := range 3 * limit {
			s.put(withNumber(silent.source.Address, i), true)
		}
		s.put(withNumber(healthy.source.Address, 0), true)
		healthy.message(0)
		if took := time.Since(began); took > time.Second+tick {
			t.Errorf("the healthy caller has waited %v", took)
		}
	})
}

func TestMemoryThatOthersHoldRefusesNoSmallBacklog(t *testing.T) {
	for kind, open := range dynamicAddresses {
		runSimulated(t, kind, func(t *testing.T) {
			r := start(t, dataplane.Options{Memory: 1 << 30})
			address, receive := open(r)
			defer r.occupy(11)()
			s := r.send("")
			for range 3 {
				s.wantAcceptedAtOnce(s.put(large(address, 500_000), false))
			}
			receive().accepts().message(2)
		})
	}
}

func TestCallersThatReadNothingLeaveMemoryForOthers(t *testing.T) {
	simulated(t, func(t *testing.T) {
		r := start(t, dataplane.Options{Memory: 16 * mib})
		s := r.send("")
		for range 12 {
			address := r.recv("", asDynamic).source.Address
			for s.outcome(s.put(large(address, 60_000), false)) == "accepted" {
			}
		}
		if r.node.Budget().Full() {
			t.Errorf("the replies occupy %d bytes", r.node.Budget().Used())
		}
		s.wantAcceptedAtOnce(s.put(large(r.recv("", asDynamic).source.Address, 60_000), false))
	})
}
