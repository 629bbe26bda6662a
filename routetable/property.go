package routetable

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// ParseProperty reads a message property that a person wrote as KEY=TEXT. A key that ends in
// ":int", ":float", ":bool" or ":string" gives the name before that, and an int64, a float64, a bool
// or a string. Any other key is the name of a string.
func ParseProperty(key, text string) (name string, value any, err error) {
	at := strings.LastIndexByte(key, ':')
	if at <= 0 {
		return key, text, nil
	}
	var want string
	switch key[at+1:] {
	case "string":
		value = text
	case "int":
		value, err = strconv.ParseInt(text, 10, 64)
		want = "a whole number of at most 64 bits, such as 1500"
	case "float":
		var f float64
		if f, err = strconv.ParseFloat(text, 64); math.IsNaN(f) || math.IsInf(f, 0) {
			err = strconv.ErrRange
		}
		value, want = f, "a finite number, such as 2.5"
	case "bool":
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
