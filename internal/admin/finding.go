package admin

import "strings"

// Finding says what is wrong with a source, a hop, a file or a member. Its parts stay apart until they are
// shown, so that a peer's words never pass for the router's.
type Finding struct {
	Reason string // in the router's own words; it may be empty if Error says all
	Error  string // the text of a peer's or the system's error
	Advice string // what to do; it may have several lines
}

// String returns the whole finding as one text.
func (f Finding) String() string {
	if f.Reason != "" && f.Error != "" && f.Advice != "" {
		return f.Reason + " (" + f.Error + "): " + f.Advice
	}
	return joinTexts(": ", f.Reason, f.Error, f.Advice)
}

// joinTexts joins the texts that are not empty.
func joinTexts(separator string, texts ...string) string {
	var present []string
	for _, text := range texts {
		if text != "" {
			present = append(present, text)
		}
	}
	return strings.Join(present, separator)
}

// FindingsAttribute returns the value of an entity's attribute findings. It leaves out zero findings.
func FindingsAttribute(all ...Finding) []any {
	list := []any{}
	for _, f := range all {
		if f != (Finding{}) {
			list = append(list, map[string]any{"reason": validText(f.Reason), "error": validText(f.Error), "advice": validText(f.Advice)})
		}
	}
	return list
}

// FindingsOf reads an entity's attribute findings.
func FindingsOf(e Entity) (all []Finding) {
	list, _ := e["findings"].([]any)
	for _, x := range list {
		parts, _ := x.(map[string]any)
		text := func(name string) string { s, _ := parts[name].(string); return s }
		all = append(all, Finding{Reason: text("reason"), Error: text("error"), Advice: text("advice")})
	}
	return all
}
