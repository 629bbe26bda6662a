package dataplane_test

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func TestNoMessageIsAcceptedThatMissesARouterWithTheSameID(t *testing.T) {
	copied := dataplane.Options{ID: dataplane.NewID()}
	for _, pattern := range []string{"news", "*"} {
		for _, way := range []string{"directly", "through a hub"} {
			t.Run(pattern+" leads there "+way, func(t *testing.T) {
				far := start(t, copied)
				far.receiver("news", nil)
				next := far
				if way != "directly" {
					next = start(t, dataplane.Options{}, "news --> "+far.url, "news --> null")
				}
				near := start(t, copied, pattern+" --> "+next.url)
				own := near.recv("news")
				own.credit(10)
				s := near.send("news")
				for i := range 3 { // The first message is routed before the hop's id is known.
					sent := s.put(text("news", "x"), false)
					own.accept(own.message(i))
					if got := s.outcome(sent); !strings.HasPrefix(got, "rejected") {
						t.Errorf("message %d is %s", i, got)
					}
				}
				witnesses := []*router{next}
				if next == far {
					witnesses = append(witnesses, near)
				}
				for _, r := range witnesses {
					if got := r.node.SameIDs(); len(got) != 1 || got[0].Name != copied.ID || got[0].Severity != "error" {
						t.Errorf("got the problems %+v", got)
					}
				}
				near.node.Stop(within(t))
				next.until("the problem has ended", func() bool { return len(next.node.SameIDs()) == 0 })
			})
		}
	}
}

func TestARouterThatDialsItselfHasNoNamesake(t *testing.T) {
	r := start(t, dataplane.Options{}, "b --> null")
	r.edited(r.table.Add("a", r.url+"/b"))
	r.send("a").mustSend(text("", "x"), "accepted")
	if got := r.node.SameIDs(); len(got) > 0 {
		t.Errorf("got the problems %+v", got)
	}
}
