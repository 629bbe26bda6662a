package events

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// awaitCheck waits for the next health check and returns its id.
func (p *peer) awaitCheck() string {
	time.Sleep(p.world.eventRouter.options.HealthEvery)
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	return read(p.got[len(p.got)-1]).Check
}

func (p *peer) answer(check string) {
	p.say(fmt.Sprintf(`{"op":"health","check":%q,"status":"OK"}`, check))
}

// The peer's library takes every frame and answers pings, as the buffers of a socket would.
func TestRestartBringsAllThatWasNotConfirmed(t *testing.T) {
	for name, die := range map[string]func(a *peer){
		"the connection breaks": (*peer).cut,
		"it closes in order":    func(a *peer) { a.ws.Close(websocket.Normal, ""); synctest.Wait() },
		"it hangs":              (*peer).pause,
		"an operator closes it": func(a *peer) { a.world.eventRouter.CloseConnection("event:A"); synctest.Wait() },
		"it answers a check that was never sent": func(a *peer) {
			a.answer("999")
			a.answer("")
			a.cut()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, Options{HealthEvery: time.Second}, func(w *world) {
				a, c := w.join("A", "req/T"), w.join("C")
				c.say(request("1", "T"))
				check := a.awaitCheck()
				c.say(request("2", "T"))
				a.awaitCheck()
				c.say(request("3", "T"))
				a.answer(check) // late, so it confirms the first event alone
				die(a)
				c.say(request("4", "T"))
				a = w.dial()
				a.say(`{"op":"hello","name":"A"}`)
				time.Sleep(probeWait + time.Second)
				a.take()
				a.say(subscribe("req/T", `"restart"`))
				a.wants("subscribed req/T +3", "2 replay", "3 replay", "4 replay")
			})
		})
	}
}

func TestTheRestartPointOutlivesADeathBetweenTwoSubscriptions(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		a, c := w.join("A", "req/T", "req/U"), w.join("C")
		c.say(request("1", "U"), request("2", "T"))
		a.cut()
		a = w.join("A")
		a.say(subscribe("req/T", `"restart"`))
		a.cut()
		a = w.join("A")
		a.say(subscribe("req/U", `"restart"`))
		a.wants("subscribed req/U +1", "1 replay")
	})
}

func TestAReplayIsUnreadUntilItIsConfirmed(t *testing.T) {
	inWorld(t, Options{HealthEvery: time.Second}, func(w *world) {
		a, c := w.join("A", "req/T"), w.join("C")
		c.say(request("1", "U"))
		a.answer(a.awaitCheck())
		c.say(request("2", "T"))
		a.say(subscribe("req/U", ""))
		a.cut()
		a = w.join("A")
		a.say(subscribe("req/U", `"restart"`))
		a.wants("subscribed req/U +1", "1 replay")
	})
}

func TestUnansweredChecksAreBoundedAndLoseNothing(t *testing.T) {
	var u unread
	for n := range uint64(1000) {
		u.add(int64(n + 1))
		u.ask(n + 1)
	}
	if len(u.checks) > maxChecks || u.oldest() != 1 {
		t.Errorf("%d checks are kept, from %d on", len(u.checks), u.oldest())
	}
	if u.confirm(990); u.oldest() != 991 {
		t.Errorf("after check 990 the oldest unread event is %d", u.oldest())
	}
}
