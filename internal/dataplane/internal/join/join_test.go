package join

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/interest"
)

func TestDecide(t *testing.T) {
	worker, subscriber, tap := Takers{Workers: 1}, Takers{Required: 1}, Takers{Optional: 1}
	for name, c := range map[string]struct {
		facts Facts
		want  Answer
	}{
		"nothing else":             {Facts{Own: subscriber}, Answer{Way: AtSite, IsSole: true}},
		"a topic":                  {Facts{Own: subscriber, IsTopic: true}, Answer{Way: AtSite}},
		"a fallback":               {Facts{Own: worker, Others: Takers{Fallbacks: 1}}, Answer{Way: AtSite}},
		"only workers":             {Facts{Own: worker, Others: worker}, Answer{Way: Competing, HasOtherWorkers: true}},
		"a subscriber and workers": {Facts{Own: subscriber, Others: worker}, Answer{Way: ThroughHub, HasOtherWorkers: true}},
		"a subscriber":             {Facts{Own: worker, Others: subscriber}, Answer{Way: ThroughHub}},
		"a tap":                    {Facts{Own: worker, Others: tap}, Answer{Way: ThroughHub, IsSole: true}},
		"a drain":                  {Facts{Own: worker, IsDrained: true}, Answer{Way: ThroughHub, IsSole: true}},
		"awaited workers":          {Facts{Own: subscriber, AwaitsWorkers: true}, Answer{Way: ThroughHub, IsSole: true}},
		"a dead letter":            {Facts{Own: worker, HasDeadLetter: true}, Answer{Way: ThroughHub, IsSole: true}},
	} {
		t.Run(name, func(t *testing.T) {
			if got := Decide(c.facts); got.Way != AtSite {
				t.Errorf("a site that may not send gets %+v", got)
			}
			c.facts.MaySend = true
			if got := Decide(c.facts); got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

func TestOneEntryMustCoverAReceiver(t *testing.T) {
	names, err := ParseNames([]string{"NEWS", "orders/*", "topic:prices", "topic:plant/**", "NEWS"})
	if err != nil || len(names.Entries) != 4 {
		t.Fatal(names, err)
	}
	for text, want := range map[string]bool{
		"NEWS": true, "NEWS2": false, "NEW*": false, "*": false,
		"orders/eu": true, "orders/eu*": true, "orders/*": true, "order*": false,
		"topic:prices": true, "topic:prices/eu": false, "topic:NEWS": false,
		"topic:plant/a/b": true, "topic:plant/*/b": true, "topic:plant/**": true, "topic:**": false,
	} {
		if got := names.Cover(text); got != want {
			t.Errorf("Cover(%q) = %v", text, got)
		}
	}
	if all, _ := ParseNames([]string{"*"}); all.Cover("topic:x") || all.Cover("$management") || !all.Cover("x") {
		t.Error("* must be every plain name, and nothing else")
	}
}

func TestBadArgumentsAreRefused(t *testing.T) {
	for url, want := range map[string]string{
		"amqp://east:s3cret@hub": "has a login", "amqp://hub/NEWS": "must end after", "route:hub": "must begin with",
	} {
		if _, err := ParseHub(url); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: %v", url, err)
		}
	}
	for entry, want := range map[string]string{"": "is empty", "$reply/*": "replies need no entry", "rpc:add": "the scheme rpc"} {
		if _, err := ParseNames([]string{"NEWS", entry}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", entry, err)
		}
	}
	if _, err := ParseNames(nil); err == nil {
		t.Error("a join without names is accepted")
	}
}

func TestEachUpdateFitsTheLimit(t *testing.T) {
	const count = 3000
	var p Pending
	for i := range count {
		name := fmt.Sprint(i, strings.Repeat("<", 1000)) // JSON writes six bytes for each
		p.AddAnswer(name, Answer{Way: Competing, HasOtherWorkers: true, IsSole: true})
		p.AddGap(name)
	}
	told := 0
	for !p.IsEmpty() {
		payload := p.Take().Encode()
		u, err := DecodeUpdate(payload)
		if err != nil || len(payload) > MaxUpdate {
			t.Fatalf("an update of %d bytes: %v", len(payload), err)
		}
		told += len(u.Answers) + len(u.Gaps)
	}
	if told != 2*count {
		t.Errorf("the updates have %d entries, want %d", told, 2*count)
	}
}

func TestAnUnknownWayLeadsThroughTheHub(t *testing.T) {
	u, err := DecodeUpdate((&Update{Answers: map[string]Answer{"N": {Way: "later"}}}).Encode())
	if err != nil || u.Answers["N"].Way != ThroughHub {
		t.Errorf("%+v, %v", u, err)
	}
}

func FuzzDecodeUpdate(f *testing.F) {
	f.Add([]byte(`{"answers":{"N":{"way":"compete","isSole":true}},"gaps":["topic:**"]}`))
	f.Add([]byte(`{"answers":{"N":null}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		message, _ := wire.AppendValue(nil, wire.Described{Descriptor: uint64(wire.CodeData), Value: data})
		for _, payload := range [][]byte{data, message} {
			u, err := DecodeUpdate(payload)
			if err != nil {
				continue
			}
			for name, a := range u.Answers {
				if a.Way != ThroughHub && a.Way != Competing && a.Way != AtSite {
					t.Errorf("%q has the way %q", name, a.Way)
				}
			}
			if again, err := DecodeUpdate(u.Encode()); err != nil || fmt.Sprint(again) != fmt.Sprint(u) {
				t.Errorf("%+v came back as %+v, %v", u, again, err)
			}
		}
	})
}

func FuzzDecodeSites(f *testing.F) {
	f.Add(EncodeSites([]StoredSite{{Name: "west", Interests: []interest.Interest{{Pattern: "N", Selector: "n = 1"}}}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		sites, err := DecodeSites(data)
		if err != nil {
			return
		}
		if again, err := DecodeSites(EncodeSites(sites)); err != nil || !reflect.DeepEqual(again, sites) {
			t.Errorf("%+v came back as %+v, %v", sites, again, err)
		}
	})
}
