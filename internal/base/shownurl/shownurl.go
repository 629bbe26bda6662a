package shownurl

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// Of returns a URL without its query, which may hold a secret.
func Of(text string) string {
	shown, _, _ := strings.Cut(text, "?")
	return shown
}

// InError removes the query from an error of package net/http, which quotes the whole URL.
func InError(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("%s: %w", Of(e.URL), e.Err)
	}
	return err
}
