package wire

import (
	"bytes"
	"encoding/json"
)

// ParseCallHead reads the type and the id from the beginning of a message. ok is false unless the
// message is a request or a response.
func ParseCallHead(head []byte, text bool) (f Frame, ok bool) {
	if text {
		parseJSONHead(head, &f)
	} else if h, err := ReadHead(head); err == nil && h.Major == MajorArray {
		p := parser{data: head, at: h.Size, left: 2}
		kind := p.number("the type")
		p.id(&f)
		f.Type = Type(kind)
		f.HasID = p.err == nil && kind < 16
	}
	return f, f.HasID && (f.Type == Request || f.Type == Response)
}

// parseJSONHead reads the members of an object up to the first that is cut off.
func parseJSONHead(head []byte, f *Frame) {
	d := json.NewDecoder(bytes.NewReader(head))
	if first, _ := d.Token(); first != json.Delim('{') {
		return
	}
	for d.More() {
		key, _ := d.Token()
		switch key {
		case "method":
			f.Type = Request
		case "result", "error":
			f.Type = Response
		}
		var value json.RawMessage
		if d.Decode(&value) != nil {
			return
		}
		if key == "id" {
			f.ID, f.HasID, _ = parseJSONID(value)
		}
	}
}
