package duration

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

var daysPattern = regexp.MustCompile(`[0-9.]+d`)

// Parse is time.ParseDuration with the further unit d, which is 24 hours.
func Parse(text string) (time.Duration, error) {
	if strings.Contains(text, "d") {
		text = daysPattern.ReplaceAllStringFunc(text, inHours)
	}
	return time.ParseDuration(text)
}

func inHours(text string) string {
	days, err := strconv.ParseFloat(strings.TrimSuffix(text, "d"), 64)
	if err != nil {
		return text
	}
	return strconv.FormatFloat(24*days, 'f', -1, 64) + "h"
}
