package http1

import (
	"bytes"
	"net/http"
	"net/textproto"
	"net/url"
	"strconv"
	"strings"
)

// verdict is what a connection's bytes are.
type verdict int

const (
	more    verdict = iota // the beginning of a request, perhaps
	plain                  // a request that is answered here
	foreign                // for net/http
)

// Bounds of what is answered here.
const (
	maxHead   = 16 << 10
	maxFields = 64
	maxBody   = 64 << 10
)

var (
	lineEnd = []byte("\r\n")
	headEnd = []byte("\r\n\r\n")
)

// parse reads the request that b begins with, and tells how long it is. It takes what cannot be meant otherwise, and nothing else: HTTP/1.1 with one host, at most one
// length and no other coding of the body, no line that is folded or ends otherwise, and no wish beyond Connection: close. Texts of the request have memory of their own;
// its body aliases b, and its header is room of the exchange.
func (x *Exchange) parse(b []byte, most int) (size int, v verdict) {
	if len(b) > 0 && (b[0] < 'A' || b[0] > 'Z') {
		return 0, foreign
	}
	end := bytes.Index(b[:min(len(b), maxHead)], headEnd)
	switch {
	case end < 0 && len(b) < maxHead && bytes.Count(b, lineEnd[1:]) == bytes.Count(b, lineEnd): // and no line ends otherwise
		return 0, more
	case end < 0:
		return 0, foreign
	}
	head := string(b[:end])
	line, rest, _ := strings.Cut(head, "\r\n")
	if !x.parseLine(line) || !x.parseFields(rest) {
		return 0, foreign
	}
	length := 0
	if list := x.Request.Header["Content-Length"]; list != nil {
		n, err := strconv.ParseUint(list[0], 10, 31)
		if err != nil || len(list) > 1 || n > uint64(min(most, maxBody)) || list[0][0] == '+' {
			return 0, foreign
		}
		length = int(n)
	}
	end += len(headEnd)
	if len(b) < end+length {
		return end + length, more
	}
	x.Request.ContentLength = int64(length)
	x.Body = b[end : end+length]
	return end + length, plain
}

// parseLine takes the line of the request.
func (x *Exchange) parseLine(line string) bool {
	method, rest, ok := strings.Cut(line, " ")
	target, version, ok2 := strings.Cut(rest, " ")
	if !ok || !ok2 || version != "HTTP/1.1" || method == http.MethodConnect || len(target) == 0 || target[0] != '/' || strings.HasPrefix(target, "//") {
		return false
	}
	for i := range len(method) {
		if method[i] < 'A' || method[i] > 'Z' {
			return false
		}
	}
	x.Request.Method, x.Request.RequestURI = method, target
	x.Request.URL = &x.url
	if isPlainPath(target) {
		x.url = url.URL{Path: target}
		return true
	}
	u, err := url.ParseRequestURI(target)
	if err != nil {
		return false
	}
	x.url = *u
	return true
}

// isPlainPath tells whether a target is a path whose characters mean themselves.
func isPlainPath(s string) bool {
	for i := range len(s) {
		if c := s[i]; !isWord(c) && c != '/' && c != '.' && c != '~' {
			return false
		}
	}
	return true
}

// isWord tells whether a character is a letter, a digit, or a line between them.
func isWord(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '-' || c == '_'
}

// parseFields takes the fields of the head, which s has without the last line end.
func (x *Exchange) parseFields(s string) bool {
	clear(x.header)
	x.values = x.values[:0]
	x.Request.Header, x.Request.Host, x.close = x.header, "", false
	for n := 0; s != ""; n++ {
		line, rest, _ := strings.Cut(s, "\r\n")
		s = rest
		name, value, ok := strings.Cut(line, ":")
		if !ok || !isName(name) || n == maxFields {
			return false
		}
		if !isValue(value) || !x.field(textproto.CanonicalMIMEHeaderKey(name), textproto.TrimString(value)) {
			return false
		}
	}
	return x.Request.Host != ""
}

// field takes one field; false says that the request is for net/http.
func (x *Exchange) field(name, value string) bool {
	switch name {
	case "Host":
		if x.Request.Host != "" || !isHost(value) {
			return false
		}
		x.Request.Host = value
		return true
	case "Connection":
		switch {
		case strings.EqualFold(value, "close"):
			x.close = true
		case !strings.EqualFold(value, "keep-alive"):
			return false
		}
	case "Transfer-Encoding", "Expect", "Upgrade", "Trailer", "Pragma":
		return false
	}
	if list := x.header[name]; list != nil {
		x.header[name] = append(list, value)
		return name != "Content-Length"
	}
	x.values = append(x.values, value)
	n := len(x.values)
	x.header[name] = x.values[n-1 : n : n]
	return true
}

// isName tells whether a text is a token (RFC 9110, 5.6.2), as the name of a field is.
func isName(s string) bool {
	for i := range len(s) {
		if c := s[i]; !isWord(c) && strings.IndexByte("!#$%&'*+.^`|~", c) < 0 {
			return false
		}
	}
	return s != ""
}

// isValue tells whether a text has no control characters.
func isValue(s string) bool {
	for i := range len(s) {
		if c := s[i]; c < ' ' && c != '\t' || c == 0x7f {
			return false
		}
	}
	return true
}

func isHost(s string) bool {
	for i := range len(s) {
		if c := s[i]; !isWord(c) && c != '.' && c != ':' && c != '[' && c != ']' {
			return false
		}
	}
	return s != ""
}
