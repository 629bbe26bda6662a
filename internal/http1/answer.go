package http1

import (
	"net/http"
	"strconv"
	"time"
)

// Field is a field of an answer: its name as it is written, its value without control characters.
type Field struct{ Name, Value string }

// Answer is what a request is answered. Length and Date are added, and a type where none is said.
type Answer struct {
	Status int
	Fields []Field
	Body   []byte
}

// hasBody tells whether an answer has one, whoever asks.
func (a *Answer) hasBody() bool {
	return a.Status != http.StatusNoContent && a.Status != http.StatusNotModified
}

// append appends the answer as it is sent.
func (a *Answer) append(b []byte, date string, isHead, close bool) []byte {
	b = strconv.AppendInt(append(b, "HTTP/1.1 "...), int64(a.Status), 10)
	b = append(append(append(b, ' '), http.StatusText(a.Status)...), lineEnd...)
	guessType, hasDate := len(a.Body) > 0, false
	for _, f := range a.Fields {
		if !isName(f.Name) || a.Status == http.StatusNotModified && f.Name == "Content-Type" {
			continue
		}
		switch f.Name {
		case "Content-Type", "Content-Encoding":
			guessType = false
		case "Date":
			hasDate = true
		}
		b = appendField(b, f.Name, f.Value)
	}
	if !hasDate {
		b = appendField(b, "Date", date)
	}
	if a.hasBody() {
		if guessType {
			b = appendField(b, "Content-Type", http.DetectContentType(a.Body))
		}
		b = append(strconv.AppendInt(append(b, "Content-Length: "...), int64(len(a.Body)), 10), lineEnd...)
	}
	if close {
		b = appendField(b, "Connection", "close")
	}
	b = append(b, lineEnd...)
	if isHead || !a.hasBody() {
		return b
	}
	return append(b, a.Body...)
}

func appendField(b []byte, name, value string) []byte {
	return append(append(append(append(b, name...), ": "...), value...), lineEnd...)
}

// dated is a second, as answers tell it.
type dated struct {
	second int64
	text   string
}

// date is the time as answers tell it.
func (s *Server) date(now time.Time) string {
	second := now.Unix()
	d := s.dated.Load()
	if d == nil || d.second != second {
		d = &dated{second, now.UTC().Format(http.TimeFormat)}
		s.dated.Store(d)
	}
	return d.text
}
