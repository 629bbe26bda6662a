package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/jsonsyntax"
)

// readQuery makes the query's parameters the call's arguments. It refuses unknown ones, so that a
// misspelt dryRun changes nothing.
func (c *call) readQuery(parameters string) error {
	query, err := url.ParseQuery(c.request.URL.RawQuery)
	if err != nil {
		return admin.Refuse(http.StatusBadRequest, "the query is malformed: %v", err)
	}
	known := strings.Fields(parameters)
	c.arguments = admin.Arguments{}
	for written, values := range query {
		name := admin.AttributeName(written) // dry-run is dryRun
		switch {
		case !slices.Contains(known, name):
			return admin.Refuse(http.StatusBadRequest, "there is no parameter %.100q: this endpoint takes %s",
				written, cmp.Or(strings.Join(known, ", "), "none"))
		case len(values) > 1 || c.arguments[name] != nil:
			return admin.Refuse(http.StatusBadRequest, "%s is given twice", name)
		case values[0] == "" && slices.Contains([]string{"dryRun", "strict", "snapshot", "backlog", "receiveRate", "failures", "local", "cluster", "summaries"}, name):
			c.arguments[name] = true
		default:
			c.arguments[name] = values[0]
		}
	}
	if name := c.request.PathValue("name"); name != "" {
		c.arguments["name"] = name
	}
	return nil
}

// text returns a parameter of the query, or "".
func (c *call) text(name string) string {
	text, _ := c.arguments[name].(string)
	return text
}

// These constants limit the number of entries in one response.
const (
	defaultLimit = 1000
	maxLimit     = 10_000
)

// page returns the parameters offset and limit.
func (c *call) page() (offset, limit int, err error) {
	first, _, err := c.arguments.Count("offset")
	if err != nil {
		return 0, 0, err
	}
	count, given, err := c.arguments.Count("limit")
	switch {
	case err != nil:
		return 0, 0, err
	case !given:
		count = defaultLimit
	case count == 0 || count > maxLimit:
		return 0, 0, admin.Refuse(http.StatusBadRequest, "limit is %d: give 1 to %d, and ask for the rest by offset", count, maxLimit)
	}
	return int(min(first, 1<<30)), int(count), nil
}

// maxJSONBytes limits a JSON body. A larger change must be sent as a table, which is not decoded in
// one piece.
const maxJSONBytes = 16 << 20

// Read reads the request's body, and gives up on a client that stops sending it.
func (c *call) Read(p []byte) (int, error) {
	control := http.NewResponseController(c.response)
	control.SetReadDeadline(c.transferDeadline(0))
	n, err := c.request.Body.Read(p)
	if err == nil || err == io.EOF {
		control.SetReadDeadline(time.Time{})
	}
	return n, err
}

// checkLength refuses a body that is announced to be over limit bytes, before any of it is read.
func (c *call) checkLength(limit int64) error {
	if c.request.ContentLength > limit {
		return errTooLarge(limit)
	}
	return nil
}

func errTooLarge(limit int64) error {
	return admin.Refuse(http.StatusRequestEntityTooLarge, "the body has more than %d bytes", limit)
}

// decode reads a JSON body of at most limit bytes into v. An empty body leaves v as it is.
func (c *call) decode(v any, limit int64) error {
	if err := c.checkLength(limit); err != nil {
		return err
	}
	body, err := io.ReadAll(http.MaxBytesReader(c.response, io.NopCloser(c), limit))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return errTooLarge(limit)
	}
	if err != nil {
		return admin.Refuse(http.StatusBadRequest, "read the body: %v", err)
	}
	if err := checkValues(body); err != nil {
		return err
	}
	const bom = "\ufeff" // Windows programs begin a file with it.
	body = bytes.TrimPrefix(body, []byte(bom))
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	d.DisallowUnknownFields()
	err = d.Decode(v)
	if err == nil {
		if _, err = d.Token(); err == nil {
			err = errors.New("text follows the first value")
		}
	}
	if err == io.EOF {
		return nil
	}
	if x, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return admin.Refuse(http.StatusBadRequest, "%s cannot be a JSON %s: see %sopenapi.json",
			cmp.Or(x.Field, "the body"), x.Value, Prefix)
	}
	return admin.Refuse(http.StatusBadRequest, "read the body as JSON: %v", cmp.Or(jsonsyntax.Explain(body), err))
}

// An item of a list takes as little as two bytes of JSON, and over a hundred while it is decoded. The
// largest APPLY, with a few addresses in each command, stays within these limits.
const (
	maxEntries = 200_000   // the entries of one list or object
	maxItems   = 1_000_000 // the items of all lists together
)

// maxDepth is the nesting beyond which encoding/json refuses a text, before it decodes any of it.
const maxDepth = 10_000

// container is a list or an object whose end checkValues has not reached.
type container struct {
	isList  bool
	entries int
}

// checkValues refuses a JSON text with more values than a request may have. It counts the marks that
// precede a value, so the text need not be valid.
func checkValues(text []byte) error {
	budget := admin.BodyBudget()
	isInString := false
	var open []container
	var items, longest int
	countEntry := func() {
		inner := &open[len(open)-1]
		inner.entries++
		longest = max(longest, inner.entries)
		if inner.isList {
			items++
		}
		budget.Values--
	}
	for i := 0; i < len(text) && len(open) <= maxDepth; i++ {
		switch c := text[i]; {
		case c == '"':
			isInString = !isInString
		case isInString && c == '\\':
			i++
		case isInString:
		case c == '{':
			budget.Maps--
			open = append(open, container{})
			countEntry()
		case c == '[':
			open = append(open, container{isList: true})
			countEntry()
		case len(open) == 0: // The decoder reports a stray mark.
		case c == '}', c == ']':
			open = open[:len(open)-1]
		case c == ',':
			countEntry()
		case c == ':':
			budget.Values--
		}
	}
	if !budget.IsExceeded() && (longest > maxEntries || items > maxItems) {
		return admin.Refuse(http.StatusRequestEntityTooLarge,
			"the body has more than %d entries in one list or object, or %d in all lists: make a large change by PUT %stable",
			maxEntries, maxItems, Prefix)
	}
	return admin.CheckBudget(budget)
}

// readArguments adds the members of the JSON body, if there is one, to the call's arguments.
func (c *call) readArguments() error {
	var members map[string]any
	if err := c.decode(&members, maxJSONBytes); err != nil {
		return err
	}
	return c.addArguments(members)
}

func (c *call) addArguments(members map[string]any) error {
	for name, value := range members {
		if c.arguments[name] != nil {
			return admin.Refuse(http.StatusBadRequest, "%s is given twice, in the URL and in the body", name)
		}
		c.arguments[name] = fromJSON(value)
	}
	return nil
}

// readIfMatch makes the header If-Match the argument ifRevision.
func (c *call) readIfMatch() error {
	header := strings.TrimSpace(strings.Join(c.request.Header.Values("If-Match"), ","))
	if len(c.request.Header.Values("If-Match")) == 0 || header == "*" {
		return nil
	}
	// A proxy that compresses a response makes its ETag weak, so weak tags are accepted. In a
	// cluster, a revision above the current one may belong to an edit that this member has not
	// applied yet. The command checks such a revision after all earlier edits.
	current := c.revision()
	var candidates []uint64
	for tag := range strings.SplitSeq(header, ",") {
		text := strings.Trim(strings.TrimPrefix(strings.TrimSpace(tag), "W/"), `"`)
		if revision, err := strconv.ParseUint(text, 10, 63); err == nil && revision >= current && text == strconv.FormatUint(revision, 10) {
			candidates = append(candidates, revision)
		}
	}
	if len(candidates) > 0 {
		return c.addArguments(map[string]any{"ifRevision": slices.Min(candidates)})
	}
	c.setETag(current)
	return admin.Refuse(http.StatusPreconditionFailed, "the table is at revision %d, and If-Match is %.100s: read the table again",
		current, header)
}
