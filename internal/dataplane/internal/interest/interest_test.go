package interest

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

// The JSON is what release 0.1.1 reads, but for the sizes, which it ignores.
// In a script, +c attaches a receiver of copies, +w a competing consumer
// and +t a tap, and a minus detaches the latest. At a dot, the member takes an announcement and it is discarded.
func TestAMemberHearsOfWhatHasChanged(t *testing.T) {
	kinds := map[byte]Interest{'c': {Pattern: "c"}, 'w': {Pattern: "w", Pick: routetable.PickAny}, 't': {Pattern: "t", Selector: "a = 1", Optional: true}}
	for name, c := range map[string]struct{ script, want string }{
		"an empty list is announced":        {"", `{}`},
		"no change is not":                  {"+c .", `null`},
		"equal receivers are one group":     {"+c +c +t", `{"added":[{"id":1,"pattern":"c"},{"id":2,"pattern":"t","selector":"a = 1","optional":true}]}`},
		"a group outlasts a receiver":       {"+c +c . -c", `null`},
		"an id is not used again":           {"+c . -c +c", `{"added":[{"id":2,"pattern":"c"}],"removed":[1]}`},
		"a group that nobody heard of ends": {". +c -c", `null`},
		"a new consumer has credit":         {"+w", `{"added":[{"id":1,"pattern":"w","pick":"any"}],"credit":[1],"sizes":{"1":{"consumers":0,"window":0}}}`},
		"it loses it":                       {"+w . dry", `{"noCredit":[1],"sizes":{"1":{"consumers":0,"window":0}}}`},
		"those with a window count":         {"+w grant +w grant +w . dry . grant", `{"credit":[1],"sizes":{"1":{"consumers":3,"window":30}}}`},
		"until they leave":                  {"+w grant +w grant . -w", `{"credit":[1],"sizes":{"1":{"consumers":1,"window":10}}}`},
		"the same window is no change":      {"+w grant . grant", `null`},
		"leaving keeps only copies":         {"+c +w +t . leave dry", `{"removed":[2,3]}`},
		"and announces nothing new":         {". leave +c", `null`},
	} {
		s, attached := NewSet[bool](), map[byte]uint64{}
		f := s.Subscribe("m", func() {})
		for step := range strings.FieldsSeq(c.script) {
			switch kind := step[len(step)-1]; step[0] {
			case '+':
				attached[kind]++
				s.Add(kinds[kind], attached[kind], false)
			case '-':
				s.Remove(kinds[kind], attached[kind])
				attached[kind]--
			case 'd':
				s.UpdateCredit(func(has bool) bool { return has })
			case 'g':
				s.SetWindow(kinds['w'], attached['w'], 10)
			case 'l':
				s.Leave()
			default:
				f.Next()
			}
		}
		if got, _ := json.Marshal(f.Next()); string(got) != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestALongListComesInParts(t *testing.T) {
	s := NewSet[bool]()
	for _, letter := range "abc" {
		s.Add(Interest{Pattern: strings.Repeat(string(letter), announcementBytes)}, 1, false)
	}
	f := s.Subscribe("m", func() {})
	for id := uint64(1); id <= 3; id++ {
		a, err := Decode(f.Next().Encode())
		if err != nil {
			t.Fatalf("decode part %d: %v", id, err)
		}
		if len(a.Added) != 1 || a.Added[0].ID != id {
			t.Fatalf("part %d adds %d interests, want only the one with the id %d", id, len(a.Added), id)
		}
		if a.More != (id < 3) {
			t.Fatalf("part %d has More %v, want %v", id, a.More, id < 3)
		}
	}
}
