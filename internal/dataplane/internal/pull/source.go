package pull

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/route/predicate"
	"github.com/fingerpost/fingerpost/routetable"
)

// Source names a broker's queue from which the node pulls messages and routes them.
// forwarder.Source documents its fields.
type Source struct {
	Name           string   `json:"-"`
	URL            string   `json:"url"`
	To             string   `json:"to,omitempty"`
	Selector       string   `json:"selector,omitempty"`
	Capabilities   []string `json:"capabilities,omitempty"`
	Member         string   `json:"member,omitempty"`
	Prefetch       int      `json:"prefetch,omitempty"`
	DetachWhenIdle bool     `json:"detachWhenIdle,omitempty"`
	Carry          bool     `json:"carry,omitempty"`
}

// maxPrefetch is the largest credit of a link.
const maxPrefetch = 1 << 24

// These bound the texts of a source, in bytes. All but To travel in one attach frame.
const (
	maxAddress      = 1 << 10
	maxCapabilities = 255
)

var (
	namePattern       = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)
	capabilityPattern = regexp.MustCompile(`^[!-+\--~]+$`) // printable ASCII, without blank and comma
)

// Check validates the source. It returns the first error, and the key of the invalid field, such as
// "url". The error never shows a password.
func (s *Source) Check() (key string, err error) {
	if !namePattern.MatchString(s.Name) {
		return "name", fmt.Errorf("%.80q: write up to 64 letters, digits, dots, hyphens and underscores, with a letter or digit first",
			routetable.MaskUserinfo(s.Name))
	}
	if _, err := s.Hop(); err != nil {
		return "url", err
	}
	if err := checkTo(s.To); err != nil {
		return "to", err
	}
	if _, err := predicate.CompileSelector(s.Selector); err != nil {
		return "selector", err
	}
	for _, name := range s.Capabilities {
		if !capabilityPattern.MatchString(name) {
			return "capabilities", fmt.Errorf("%.80q: write a name without spaces, such as queue", name)
		}
	}
	if len(strings.Join(s.Capabilities, ",")) > maxCapabilities {
		return "capabilities", fmt.Errorf("the list is longer than %d bytes", maxCapabilities)
	}
	if s.Prefetch < 0 || s.Prefetch > maxPrefetch {
		return "prefetch", fmt.Errorf("%d: write a number of messages up to %d, or 0 for no bound", s.Prefetch, maxPrefetch)
	}
	if s.DetachWhenIdle && s.To == "" {
		return "detachWhenIdle", errors.New("the source needs a to: without one, it must take a message to learn whether that has a receiver")
	}
	if s.Carry && s.To == "" {
		return "carry", errors.New("the source needs a to: give the name whose route leads to the new broker")
	}
	return "", nil
}

// Hop parses the source's URL.
func (s *Source) Hop() (*routetable.Hop, error) {
	const form = "write amqp://HOST:PORT/QUEUE, or for RabbitMQ amqp://HOST:PORT//queues/QUEUE"
	if scheme, _, ok := strings.Cut(strings.ToLower(s.URL), "://"); !ok || (scheme != "amqp" && scheme != "amqps") {
		return nil, fmt.Errorf("%.200q is not an amqp or amqps URL: %s", routetable.MaskUserinfo(s.URL), form)
	}
	hop, err := routetable.ParseHop(s.URL)
	switch {
	case err != nil:
		return nil, err
	case hop.HasUser || hop.HasPass:
		return nil, errors.New("the URL has a user or a password: they belong in hops: of the configuration")
	case hop.Name == "":
		return nil, fmt.Errorf("%s names no queue: %s", hop.Text, form)
	case !isOneLine(hop.Name) || len(hop.Name) > maxAddress:
		return nil, fmt.Errorf("the queue's name must be one line of UTF-8, of at most %d bytes", maxAddress)
	}
	return hop, nil
}

func checkTo(to string) error {
	switch {
	case !isOneLine(to) || len(to) > maxAddress:
		return fmt.Errorf("a name must be one line of UTF-8, of at most %d bytes", maxAddress)
	case strings.HasPrefix(to, "$"):
		return fmt.Errorf("%q: names that begin with $ are reserved", to)
	case strings.Contains(to, "://"):
		return fmt.Errorf("%q is a URL: give a name, and add a route from that name to the URL", routetable.MaskUserinfo(to))
	}
	return nil
}

func isOneLine(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// Equals reports whether two sources have the same name and settings.
func (s *Source) Equals(o *Source) bool {
	return s.Name == o.Name && s.ObjectText() == o.ObjectText()
}

// ObjectPrefix begins the names of the table's objects that hold sources, as JSON.
const ObjectPrefix = guard.SourcePrefix

// ObjectText returns the source as the table stores it.
func (s *Source) ObjectText() string {
	text, _ := json.Marshal(s) // Strings always encode.
	return string(text)
}

// ParseObject parses a stored source. An unknown JSON field is an error, since it might
// restrict what the source pulls.
func ParseObject(name, text string) (Source, error) {
	s := Source{Name: name}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&s); err != nil {
		return s, fmt.Errorf("the stored source cannot be read: %w", err)
	}
	if key, err := s.Check(); err != nil {
		return s, fmt.Errorf("%s: %w", key, err)
	}
	return s, nil
}

// Command returns the routectl command that adds the source, for the history.
func (s *Source) Command() string {
	words := []string{"source", "add", s.Name, shellword.QuoteDouble(s.URL)}
	for _, flag := range [][2]string{{"--to", s.To}, {"--member", s.Member}, {"--selector", s.Selector}, {"--capabilities", strings.Join(s.Capabilities, ",")}} {
		if flag[1] != "" {
			words = append(words, flag[0], shellword.QuoteDouble(flag[1]))
		}
	}
	if s.Prefetch != 0 {
		words = append(words, "--prefetch", strconv.Itoa(s.Prefetch))
	}
	if s.DetachWhenIdle {
		words = append(words, "--detach-when-idle")
	}
	if s.Carry {
		words = append(words, "--carry")
	}
	return strings.Join(words, " ")
}
