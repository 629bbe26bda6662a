package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

// exportFormat returns the form in which the client wants the table.
func (c *call) exportFormat() (string, error) {
	switch format, accept := c.text("format"), c.request.Header.Get("Accept"); {
	case format == "arrow", format == "yaml", format == "json":
		return format, nil
	case format != "":
		return "", admin.Refuse(http.StatusBadRequest, "format is %.100q: give arrow, yaml or json", format)
	case strings.Contains(accept, "yaml"):
		return "yaml", nil
	case accept == jsonType:
		return "json", nil
	}
	return "arrow", nil
}

func (c *call) exportTable() error {
	format, err := c.exportFormat()
	if err != nil {
		return err
	}
	c.setETag(c.revision())
	text, omitted, err := c.storeTable()
	if err != nil {
		return err
	}
	kind := arrowType + "; charset=utf-8"
	if format != "arrow" {
		if kind, text, err = convertTable(text, format); err != nil {
			return err
		}
	}
	c.response.Header().Set("Content-Type", kind)
	c.response.Header().Set("Vary", "Accept")
	for _, sentence := range omitted {
		c.response.Header().Add("X-Omitted", url.PathEscape(fmt.Sprint(sentence)))
	}
	for len(text) > 0 && c.write(text[:min(len(text), chunkBytes)]) {
		text = text[min(len(text), chunkBytes):]
	}
	return nil
}

// storeTable returns the table in the arrow form, and sentences that say what the export omits. It
// reads all pages before the response begins, because a truncated table would look complete.
func (c *call) storeTable() (text []byte, omitted []any, err error) {
	for arguments := map[string]any{}; ; {
		page, err := c.manage("STORE", arguments)
		if err != nil {
			return nil, nil, err
		}
		sentences, _ := page["omitted"].([]any)
		omitted = append(omitted, sentences...)
		part, _ := page["text"].(string)
		text = append(text, part...)
		if page["next"] == nil {
			return text, omitted, nil
		}
		arguments = map[string]any{"snapshot": page["snapshot"], "offset": page["next"]}
	}
}

// convertTable rewrites a table in the arrow form as YAML or JSON.
func convertTable(arrow []byte, format string) (mediaType string, text []byte, err error) {
	tooLarge := admin.Refuse(http.StatusNotAcceptable, "a table in YAML or JSON has at most %d routes and %d MiB: ask for format=arrow",
		routetable.MaxYAMLRows, routetable.MaxYAMLBytes>>20)
	routes := bytes.Count(arrow, []byte("\n")) - 1 // The first line has the match mode.
	if len(arrow) > routetable.MaxYAMLBytes || routes > routetable.MaxYAMLRows {
		return "", nil, tooLarge
	}
	f, err := routetable.ParseFile("table", arrow)
	if err != nil {
		return "", nil, err
	}
	var b bytes.Buffer
	if format == "yaml" {
		mediaType = yamlType
		err = f.WriteYAML(&b)
	} else {
		for i := range f.Routes { // JSON has no comments to hold the owner marks.
			f.Routes[i].Origin = f.Owner(&f.Routes[i])
		}
		mediaType = jsonType
		err = json.NewEncoder(&b).Encode(map[string]any{"match": f.Match.String(), "routes": append([]routetable.Route{}, f.Routes...)})
	}
	if b.Len() > routetable.MaxYAMLBytes {
		return "", nil, tooLarge
	}
	return mediaType, b.Bytes(), err
}

// chunkBytes is the size of the parts in which a table is read and written.
const chunkBytes = 1 << 20

// loadTable passes the body to a load session, which changes nothing until the whole body has
// arrived.
func (c *call) loadTable() error {
	mode := cmp.Or(c.text("mode"), "replace")
	if mode != "replace" && mode != "merge" {
		return admin.Refuse(http.StatusBadRequest, "mode is %.100q: give replace or merge", mode)
	}
	dryRun, err := c.arguments.Flag("dryRun")
	if err != nil {
		return err
	}
	strict, err := c.arguments.Flag("strict")
	if err != nil {
		return err
	}
	force, err := c.arguments.Flag("force")
	if err != nil {
		return err
	}
	if err := c.checkLength(admin.MaxLoadBytes); err != nil {
		return err
	}
	if err := c.readIfMatch(); err != nil {
		return err
	}
	load, err := c.manage("LOAD-BEGIN", map[string]any{
		"mode":       mode,
		"source":     c.arguments["source"],
		"ifRevision": c.arguments["ifRevision"],
	})
	if err != nil {
		return err
	}
	if err := c.upload(load["session"]); err != nil {
		c.manage("LOAD-ABORT", map[string]any{"session": load["session"]})
		return err
	}
	return c.replyChange(c.manage("LOAD-COMMIT", map[string]any{
		"session": load["session"],
		"dryRun":  dryRun,
		"strict":  strict,
		"force":   force,
	}))
}

func (c *call) upload(session any) error {
	for first := true; ; first = false {
		chunk, err := io.ReadAll(io.LimitReader(c, chunkBytes))
		switch {
		case err != nil:
			return admin.Refuse(http.StatusBadRequest, "read the table: %v", err)
		case len(chunk) == 0 && first:
			return admin.NoRouteInFile()
		case len(chunk) == 0:
			return nil
		}
		if _, err := c.manage("LOAD-CHUNK", map[string]any{"session": session, "text": chunk}); err != nil {
			return err
		}
	}
}

func (c *call) listHistory() error {
	c.setETag(c.revision())
	entries, err := admin.Call(c.core, c.caller, admin.Request{Operation: "HISTORY", Arguments: c.arguments})
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, entries)
}

func (c *call) undo() error {
	if err := c.readEditArguments(); err != nil {
		return err
	}
	for name := range c.arguments {
		if !slices.Contains([]string{"pattern", "revision", "ifRevision", "dryRun"}, name) {
			return admin.Refuse(http.StatusBadRequest, "the body has an unknown member, %.100q", name)
		}
	}
	return c.change("UNDO", c.arguments)
}

func (c *call) diff() error {
	_, limit, err := c.page()
	if err != nil {
		return err
	}
	for _, name := range []string{"from", "to"} {
		if _, given, err := c.arguments.Count(name); err != nil {
			return err
		} else if !given && name == "from" {
			return admin.Refuse(http.StatusBadRequest, "from is missing: give a revision that the history lists")
		}
	}
	c.setETag(c.revision())
	diff, err := c.manage("DIFF", map[string]any{"a": c.arguments["from"], "b": c.arguments["to"]})
	if err != nil {
		return err
	}
	// The router holds the rest of the diff for a next page. Asking for the end releases it.
	if diff["next"] != nil {
		c.manage("DIFF", map[string]any{"diff": diff["diff"], "offset": diff["total"]})
		delete(diff, "diff")
		delete(diff, "next")
	}
	rows, _ := diff["rows"].([]any)
	diff["rows"] = rows[:min(len(rows), limit)]
	return c.reply(http.StatusOK, diff)
}
