package forwarder

import (
	"crypto/x509"
	"log/slog"
	"reflect"
	"slices"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

type someUsers struct{ Users }
type someTokens struct{ Tokens }
type someNetwork struct{ Network }

// fill gives each exported field of a struct a value of its own, unless it has one.
func fill(v reflect.Value, next *int) {
	for i := range v.NumField() {
		*next++
		switch f := v.Field(i); {
		case !f.CanSet():
		case f.Kind() == reflect.Struct:
			fill(f, next)
		case f.CanInt():
			f.SetInt(int64(*next))
		case f.CanUint():
			f.SetUint(uint64(*next))
		case f.Kind() == reflect.Bool:
			f.SetBool(true)
		case f.Kind() == reflect.String:
			f.SetString(v.Type().Field(i).Name)
		case f.Kind() == reflect.Slice:
			f.Set(reflect.MakeSlice(f.Type(), 1, 1))
		}
	}
}

// wantSameFields checks that two structs have the same exported fields and values, apart from some names.
func wantSameFields(t *testing.T, public, core reflect.Value, except ...string) {
	t.Helper()
	for _, f := range slices.Concat(reflect.VisibleFields(public.Type()), reflect.VisibleFields(core.Type())) {
		if !f.IsExported() || slices.Contains(except, f.Name) {
			continue
		}
		switch a, b := public.FieldByName(f.Name), core.FieldByName(f.Name); {
		case !a.IsValid() || !b.IsValid():
			t.Errorf("%v.%s is only in one of the two packages", public.Type(), f.Name)
		case a.Type() != b.Type():
			wantSameFields(t, a, b, except...)
		case !reflect.DeepEqual(a.Interface(), b.Interface()) || (a.IsZero() && a.Kind() != reflect.Struct):
			t.Errorf("%v.%s is %v, and %v in the data plane; want them equal, and set", public.Type(), f.Name, a, b)
		}
	}
}

func TestEveryOptionReachesTheDataPlane(t *testing.T) {
	hop := &Hop{User: "ann"}
	o := Options{
		Access:  Access{Users: someUsers{}, Tokens: someTokens{}},
		Hops:    Hops{By: map[string]*Hop{"amqp://broker:5672": hop}, MemberCAs: x509.NewCertPool()},
		Network: someNetwork{},
		Log:     slog.Default(),
	}
	fill(reflect.ValueOf(&o).Elem(), new(int))
	core := o.forCore()
	wantSameFields(t, reflect.ValueOf(o), reflect.ValueOf(core), "By", "Hosts", "HTTP")
	if got := core.Hops.By["amqp://broker:5672"]; got == nil || got.User != hop.User {
		t.Errorf("got the hop %+v, want %+v", got, hop)
	}
	if got := core.Access.HTTP.Hosts; !slices.Equal(got, o.Access.Hosts) {
		t.Errorf("got the hosts %q, want %q", got, o.Access.Hosts)
	}
}

func TestASourcesWholeStateReachesTheProgram(t *testing.T) {
	var core dataplane.SourceState
	fill(reflect.ValueOf(&core).Elem(), new(int))
	wantSameFields(t, reflect.ValueOf(sourceStateOf(core)), reflect.ValueOf(core))
}
