package admin

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// wantComplete checks that a table has the JSON keys of its type, and carries each field of full.
func wantComplete[T comparable](t *testing.T, table attributeTable[T], full T, unlisted ...string) {
	t.Helper()
	var keys []string
	for i := range reflect.TypeFor[T]().NumField() {
		key, _, _ := strings.Cut(reflect.TypeFor[T]().Field(i).Tag.Get("json"), ",")
		if slices.Contains(unlisted, key) {
			continue
		}
		keys = append(keys, key)
		if reflect.ValueOf(full).Field(i).IsZero() {
			t.Errorf("the test gives %s no value", key)
		}
	}
	if !slices.Equal(table.names(), keys) {
		t.Errorf("the attributes are %v, but the fields are %v", table.names(), keys)
	}
	var read T
	for _, name := range table.names() {
		table.set(&read, name, table.get(&full, name))
	}
	if read != full {
		t.Errorf("wrote %+v, and read %+v", full, read)
	}
}

func TestEachFieldOfARouteIsAnAttribute(t *testing.T) {
	wantComplete(t, standingAttributes, Standing{"5%", 0.05, "drained", 0.2, true, 1.5, Caused{15, 1, 2, 3, 4}})
	at := time.Date(2026, 3, 1, 9, 30, 12, 5, time.UTC)
	wantComplete(t, trafficAttributes, Traffic{Outcomes{1, 2, 3, 4}, 5, 6, true, "rejected", at, 0}, "receiveRate")
}

func TestWhichZeroAttributesAreSent(t *testing.T) {
	sent := map[string]any{}
	for _, a := range standingAttributes {
		sent[a.name] = a.get(&Standing{})
	}
	for _, a := range trafficAttributes {
		sent[a.name] = a.get(&Traffic{})
	}
	maps.DeleteFunc(sent, func(_ string, value any) bool { return value == nil })
	const want = `{"failing":false,"failureRate":0,"lastError":"","outcomes":{"accepted":0,"modified":0,"rejected":0,"released":0},"rate":0}`
	if got, _ := json.Marshal(sent); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// These lists cannot be derived from the tables.
func TestEachAttributeOfARouteIsKnownWhereItIsRead(t *testing.T) {
	for _, name := range slices.Concat(TrafficAttributes(), StandingAttributes()) {
		listed := fmt.Sprintf(`[{"pattern": "q", "address": "null", "origin": "operator", %q: 1}]`, name)
		if _, err := routetable.ParseFile("listed.json", []byte(listed)); err != nil {
			t.Errorf("a listed table with %s: %v", name, err)
		}
		for file, pattern := range map[string]string{
			"../web/api/openapi.yaml":          `\n    Route:\n(      .*\n)*        %s:`,
			"../web/console/static/types.d.ts": `interface (Traffic|Standing) \{[^}]* %s\??:`,
			"../web/console/static/format.js":  `NOT_COLUMNS = [^;]*"%s"`,
		} {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if !regexp.MustCompile(fmt.Sprintf(pattern, name)).Match(text) {
				t.Errorf("%s does not name %s", file, name)
			}
		}
	}
}
