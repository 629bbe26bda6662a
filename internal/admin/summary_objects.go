package admin

import (
	"fmt"
	"strings"

	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// maxObjectWarnings bounds the objects that get a sentence of their own.
const maxObjectWarnings = 20

// warnOfObjects says what a rollback would do to drains, sources and the other objects. Whoever rolls back
// thinks of routes, and would not look for these among them.
func warnOfObjects(cmd Command, objects []routetable.ObjectChange) (texts []string) {
	if _, isRollback := cmd.(Rollback); !isRollback {
		return nil
	}
	for _, o := range objects[:min(len(objects), maxObjectWarnings)] {
		texts = append(texts, "this rollback "+describeObject(o))
	}
	if len(objects) > len(texts) {
		texts = append(texts, fmt.Sprintf("this rollback changes %d objects in all: routectl diff lists them", len(objects)))
	}
	return texts
}

func describeObject(o routetable.ObjectChange) string {
	hop, isDrain := strings.CutPrefix(o.Name, pick.DrainPrefix)
	name, isPause := strings.CutPrefix(hop, "route:")
	switch {
	case isDrain && isPause && o.After == "":
		return "ends the pause of " + clip(name) + ", so its receivers get messages again"
	case isDrain && isPause:
		return "pauses " + clip(name) + ", so its receivers get no messages"
	case isDrain && o.After == "":
		return "ends the drain of " + clip(hop) + ", so it gets copies again"
	case isDrain:
		return "drains " + clip(hop) + ", so it gets no copies"
	}
	subject := "the object " + clip(o.Name)
	if source, isSource := strings.CutPrefix(o.Name, guard.SourcePrefix); isSource {
		subject = "the source " + clip(source)
	}
	switch {
	case o.Before == "":
		return "adds " + subject
	case o.After == "":
		return "deletes " + subject
	}
	return "changes " + subject
}
