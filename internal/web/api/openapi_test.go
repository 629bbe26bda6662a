package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

type object = map[string]any

var decodedDescription = sync.OnceValues(func() (d object, err error) {
	text, err := descriptionJSON()
	if err == nil {
		err = json.Unmarshal(text, &d)
	}
	return d, err
})

// document returns the OpenAPI description. All tests share it, so none may change it.
func document(t *testing.T) object {
	d, err := decodedDescription()
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// dig follows names, and each $ref on the way, from a part of the document. It returns nil if there is nothing.
func dig(root object, v any, names ...string) object {
	m, _ := v.(object)
	if ref, ok := m["$ref"].(string); ok {
		m = dig(root, root, strings.Split(ref, "/")[1:]...)
	}
	if len(names) == 0 {
		return m
	}
	return dig(root, m[names[0]], names[1:]...)
}

func TestTheDescriptionHasExactlyTheEndpoints(t *testing.T) {
	root := document(t)
	var described, served []string
	for path, methods := range dig(root, root, "paths") {
		for method, operation := range methods.(object) {
			var names []string
			parameters, _ := operation.(object)["parameters"].([]any)
			for _, p := range parameters {
				if p := dig(root, p); p["in"] == "query" {
					names = append(names, p["name"].(string))
				}
			}
			described = append(described, fmt.Sprint(strings.ToUpper(method), " ", path, " ", operation.(object)["x-role"], " ", names))
		}
	}
	for _, e := range endpoints() {
		served = append(served, fmt.Sprint(e.method, " ", Prefix+e.path, " ", e.role, " ", strings.Fields(e.parameters)))
	}
	for _, x := range slices.Concat(described, served) {
		if inDocument, inCode := slices.Contains(described, x), slices.Contains(served, x); inDocument != inCode {
			t.Errorf("%s: described %v, served %v", x, inDocument, inCode)
		}
	}
	for _, column := range routetable.ColumnNames() {
		if dig(root, root, "components", "schemas", "Route", "properties", column) == nil {
			t.Errorf("the schema Route lacks the column %s", column)
		}
	}
}

// checkDescribed holds a response to the document. Every test's responses pass through it.
func checkDescribed(t *testing.T, r *http.Response, body []byte) {
	t.Helper()
	root := document(t)
	for template, methods := range dig(root, root, "paths") {
		responses := dig(root, methods, strings.ToLower(r.Request.Method), "responses")
		if fits, _ := path.Match(strings.ReplaceAll(template, "{name}", "?*"), r.Request.URL.Path); responses == nil || !fits {
			continue
		}
		described := dig(root, responses, strconv.Itoa(r.StatusCode))
		if described == nil && r.StatusCode >= 400 {
			described = dig(root, responses, "default")
		}
		kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
		schema := dig(root, described, "content", kind, "schema")
		var value any
		if described == nil || schema == nil && len(body) > 0 {
			t.Errorf("%s %s: the response %d of type %q is not described", r.Request.Method, template, r.StatusCode, kind)
		} else if kind != jsonType {
			return
		} else if err := json.Unmarshal(body, &value); err != nil {
			t.Errorf("%s: %v", template, err)
		} else if err := validate(root, schema, value); err != nil {
			t.Errorf("%s %s: %v", r.Request.Method, template, err)
		}
	}
}

// validate checks types and members. Unlike JSON Schema, it allows a member that a schema with
// properties does not name only if the schema says additionalProperties.
func validate(root, schema object, value any) error {
	if value == nil && schema["nullable"] == true {
		return nil
	}
	kinds := map[string]string{"string": "string", "integer": "float64", "number": "float64", "boolean": "bool", "array": "[]interface {}", "object": "map[string]interface {}"}
	if enum, ok := schema["enum"].([]any); fmt.Sprintf("%T", value) != kinds[schema["type"].(string)] || ok && !slices.Contains(enum, value) {
		return fmt.Errorf("%v does not fit %v", value, schema)
	}
	items, _ := value.([]any)
	for _, item := range items {
		if err := validate(root, dig(root, schema, "items"), item); err != nil {
			return err
		}
	}
	members, _ := value.(object)
	required, _ := schema["required"].([]any)
	for _, name := range required {
		if members[name.(string)] == nil {
			return fmt.Errorf("%s is missing in %v", name, value)
		}
	}
	for name, member := range members {
		if inner := dig(root, schema, "properties", name); inner != nil {
			if err := validate(root, inner, member); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		} else if schema["properties"] != nil && schema["additionalProperties"] == nil {
			return fmt.Errorf("the member %s is not described", name)
		}
	}
	return nil
}
