package interest

import (
	"fmt"
	"maps"
	"testing"
)

func TestAMemberHearsOfTheTemporaryAddressesThatHaveChanged(t *testing.T) {
	s := NewSet[bool]()
	s.SetTemporaries(map[string]string{"kept": "amqp://old", "ended": "amqp://old"})
	f := s.Subscribe("m", func() {})
	if got := f.Next().Temporaries; len(got) != 2 {
		t.Fatalf("a new member hears of %v", got)
	}
	s.SetTemporaries(map[string]string{"kept": "amqp://old", "new": "amqp://old"})
	if got := f.Next().Temporaries; !maps.Equal(got, map[string]string{"ended": "", "new": "amqp://old"}) {
		t.Fatalf("the changes are %v", got)
	}
	if a := f.Next(); a != nil {
		t.Fatalf("without a change, it hears %+v", a)
	}
}

func TestManyTemporaryAddressesComeInParts(t *testing.T) {
	all, heard := map[string]string{}, map[string]string{}
	for i := range 10_000 {
		all[fmt.Sprint("temporary-", i)] = "amqp://old"
	}
	s := NewSet[bool]()
	s.SetTemporaries(all)
	f := s.Subscribe("m", func() {})
	for a := f.Next(); a != nil; a = f.Next() {
		maps.Copy(heard, a.Temporaries)
		if len(a.Encode()) > announcementBytes || a.More != (len(heard) < len(all)) {
			t.Fatalf("a part has %d bytes, and more is %v after %d addresses", len(a.Encode()), a.More, len(heard))
		}
	}
	if !maps.Equal(heard, all) {
		t.Fatalf("%d addresses have arrived", len(heard))
	}
}
