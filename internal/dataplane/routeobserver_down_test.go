package dataplane_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestARouteThatMissesMessagesGetsAWarning(t *testing.T) {
	for name, c := range map[string]struct{ routes, want string }{
		"half a fan-out":       {"n --> route:up\nn --> route:gone", "reached only the other routes"},
		"an active route":      {"n --> route:gone ; pick=first\nn --> route:up ; pick=first", "went to a standby"},
		"an active hop":        {"n --> $dead ; pick=first\nn --> route:up ; pick=first", "went to a standby"},
		"a share":              {"n --> route:gone ; pick=any\nn --> route:up ; pick=any", "went to the rest of its group"},
		"a standby":            {"n --> route:up ; pick=first\nn --> route:gone ; pick=first", ""},
		"an optional route":    {"n --> route:up\nn --> route:gone ; optional", ""},
		"a topic":              {"n --> route:up\nn --> topic:news", ""},
		"a topic behind names": {"n --> route:up\nn --> route:m\nm --> topic:news", ""},
		"an idle route":        {"n --> route:up\nother --> route:up\nother --> route:gone", ""},
	} {
		runSimulated(t, name, func(t *testing.T) {
			r := start(t, dataplane.Options{LenientFanOut: true})
			r.accepting("up")
			dead := startBroker(t, brokerScript{}).url
			powerLoss.hit(t, dead)
			r.mergeLines(strings.ReplaceAll(c.routes, "$dead", dead))
			if !strings.Contains(c.routes, "$dead") {
				r.sendFor("n", 9*time.Second)
			}
			if all := r.observer().DownRoutes(); len(all) != 0 {
				t.Errorf("within the time of a restart: %+v", all)
			}
			r.sendFor("n", 15*time.Second)
			all := r.observer().DownRoutes()
			if len(all) != min(len(c.want), 1) || (len(all) == 1 && !strings.Contains(all[0].Reason, c.want)) {
				t.Errorf("got %+v, want %q", all, c.want)
			}
			if len(all) == 1 && strings.Contains(all[0].Advice, "--optional") != (name == "half a fan-out") {
				t.Errorf("--optional helps only in a fan-out, but the advice is %q", all[0].Advice)
			}
			pass(65 * time.Second)
			if all := r.observer().DownRoutes(); len(all) != 0 {
				t.Errorf("a minute after the last message: %+v", all)
			}
		})
	}
}

func TestAFallbackIsNotSaidToGetTheMessagesOfARouteThatIsDown(t *testing.T) {
	runSimulated(t, "a name without a receiver", func(t *testing.T) {
		r := start(t, dataplane.Options{RouteWait: time.Millisecond})
		r.accepting("up")
		r.mergeLines("n --> route:up ; fallback\nn --> route:gone")
		r.sendFor("n", 13*time.Second)
		if all := r.observer().DownRoutes(); len(all) != 1 || !strings.Contains(all[0].Reason, "messages undelivered") || all[0].Advice != "" {
			t.Errorf("got %+v", all)
		}
	})
}

func TestTheWarningOfADownRouteEndsWhenItIsBack(t *testing.T) {
	runSimulated(t, "a receiver returns", func(t *testing.T) {
		r := start(t, dataplane.Options{LenientFanOut: true}, "n --> route:blue", "n --> route:green")
		r.accepting("blue")
		r.sendFor("n", 13*time.Second)
		if all := r.observer().DownRoutes(); len(all) != 1 || all[0].Name != "n --> route:green" {
			t.Errorf("got %+v", all)
		}
		r.accepting("green")
		pass(2 * time.Second)
		if all := r.observer().DownRoutes(); len(all) != 0 {
			t.Errorf("got %+v", all)
		}
	})
}

func TestADownRouteCountsTheBacklogOfACrashingWorkerOnce(t *testing.T) {
	runSimulated(t, "the worker takes nothing", func(t *testing.T) {
		const backlog = 20
		r := start(t, dataplane.Options{}, "n --> route:svc")
		worker := r.recv("svc")
		s := r.send("n")
		for range backlog {
			s.put(body("", 1), false)
		}
		pass(500 * time.Millisecond)
		for range 8 {
			worker.close()
			pass(2 * time.Second)
			worker = r.recv("svc")
			pass(time.Millisecond)
		}
		all := r.observer().DownRoutes()
		if len(all) != 1 {
			t.Fatalf("got %+v", all)
		}
		count := 0
		if _, text, isCounted := strings.Cut(all[0].Reason, "at least "); isCounted {
			fmt.Sscan(text, &count)
		}
		if count > backlog {
			t.Errorf("%d messages have come, but: %s", backlog, all[0].Reason)
		}
	})
}

func TestADownRouteGetsNoWarningWhileItsMessagesWait(t *testing.T) {
	runSimulated(t, "a hop is down", func(t *testing.T) {
		r := start(t, dataplane.Options{DeliveryTimeout: 40 * time.Second})
		r.accepting("up")
		dead := startBroker(t, brokerScript{}).url
		powerLoss.hit(t, dead)
		r.mergeLines("n --> route:up", "n --> "+dead)
		s := r.send("n")
		for range 35 {
			s.put(body("", 1), false)
			pass(time.Second)
		}
		if all := r.observer().DownRoutes(); len(all) != 0 {
			t.Errorf("within the timeout: %+v", all)
		}
		pass(20 * time.Second)
		if all := r.observer().DownRoutes(); len(all) != 1 {
			t.Errorf("after the timeout: %+v", all)
		}
	})
}

func TestARouteWhoseReceiverLeavesAfterABurstGetsNoWarning(t *testing.T) {
	runSimulated(t, "all were accepted", func(t *testing.T) {
		r := start(t, dataplane.Options{}, "n --> route:svc")
		receiver := r.accepting("svc")
		s := r.send("n")
		for range 20 {
			s.put(body("", 1), false)
		}
		pass(100 * time.Millisecond)
		if got := receiver.arrived(); got != 20 {
			t.Fatalf("%d messages have arrived, want 20", got)
		}
		receiver.close()
		pass(15 * time.Second)
		if all := r.observer().DownRoutes(); len(all) != 0 {
			t.Errorf("got %+v, want no warning", all)
		}
	})
}
