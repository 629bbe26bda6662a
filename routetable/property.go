package routetable

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// ParseProperty reads a message property that a person wrote as KEY=TEXT. A key that ends in
// ":int", ":float", ":bool" or ":string" gives the name before that, and an int64, a float64, a bool
// or a string; AMQP's ":long", ":double" and ":boolean" do too. Any other key is the name of a string.
func ParseProperty(key, text string) (name string, value any, err error) {
	at := strings.LastIndexByte(key, ':')
	if at <= 0 {
		return key, text, nil
	}
	var want string
	switch key[at+1:] {
	case "string":
		value = text
	case "int", "long":
		value, err = strconv.ParseInt(text, 10, 64)
		want = "a whole number of at most 64 bits, such as 1500"
	case "float", "double":
		var f float64
		if f, err = strconv.ParseFloat(text, 64); math.IsNaN(f) || math.IsInf(f, 0) {
			err = strconv.ErrRange
		}
		value, want = f, "a finite number, such as 2.5"
	case "bool", "boolean":
		value, err = strconv.ParseBool(strings.ToLower(text))
		want = "true or false"
	default:
		return key, text, nil
	}
	if err != nil {
		return "", nil, fmt.Errorf("%.64q is not %s", text, want)
	}
	return key[:at], value, nil
}

// withTo returns the properties of a message whose to is address, unless they give another.
func withTo(property func(string) (string, bool), address string) func(string) (string, bool) {
	if property == nil || address == "" {
		return property
	}
	own := PropertiesOf(map[string]any{"to": address})
	return func(name string) (string, bool) {
		value, ok := property(name)
		if name == "to" && !ok || name == wire.TypedPrefix+"JMSDestination" && value == wire.EncodedNull {
			return own(name)
		}
		return value, ok
	}
}
