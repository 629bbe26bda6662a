package shownurl

import (
	"errors"
	"regexp"
	"strings"
)

// Of returns a URL without its query, which may hold a secret.
func Of(text string) string {
	shown, _, _ := strings.Cut(text, "?")
	return shown
}

var query = regexp.MustCompile(`(://[^\s"?]*)\?[^\s"]*`)

// InError leaves only the question mark of each query that an error quotes.
func InError(err error) error {
	if !query.MatchString(err.Error()) {
		return err
	}
	return errors.New(query.ReplaceAllString(err.Error(), "$1?…"))
}
