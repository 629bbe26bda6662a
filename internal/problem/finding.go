package problem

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
