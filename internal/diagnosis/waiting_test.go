package diagnosis

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestAMoveWaitsWhenNoRoutectlHasSteeredItFor30Seconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core := admin.New(routetable.New(), admin.Options{})
		defer core.Close()
		edit := func(command string, verb routetable.Verb, name, note string) {
			r := routetable.NewRoute(name, "amqp://new/"+name)
			r.Mode = routetable.ModeLink
			r.Note = note
			x := &routetable.Request{Author: routetable.Author{Command: command}, Ops: []routetable.Op{{Verb: verb, Route: r}}}
			core.Table().PlanAll([]*routetable.Request{x})
			if x.Err != nil {
				t.Fatal(x.Err)
			}
		}
		w := moveWatch{core: core}
		after := func(pause time.Duration, want ...string) {
			t.Helper()
			time.Sleep(pause)
			var got []string
			for _, p := range w.look().problems {
				_, command, _ := strings.Cut(p.Advice, "to go on: ")
				got = append(got, p.Name+": "+command)
			}
			if strings.Join(got, "\n") != strings.Join(want, "\n") {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		const begun = `move {"from":"amqp://old","kind":"queue"}`
		edit("move 'app.*' amqp://new", routetable.VerbAdd, "app.a", begun)
		edit("move 'app.*' amqp://third", routetable.VerbAdd, "other", "")
		edit("", routetable.VerbAdd, "unnamed", begun)
		after(0)
		after(29 * time.Second)
		const unnamed = "unnamed: routectl move unnamed amqp://new"
		after(time.Second, "app.a: routectl move 'app.*' amqp://new", unnamed)

		steering := survey.Steering{Command: "move app.a amqp://new --no-carry"}
		steering.Add("app.a", "amqp://new")
		admin.SurveyOf(core).NoteSteering(steering, time.Now())
		after(time.Second, unnamed)
		edit("", routetable.VerbSet, "unnamed", "moved from amqp://old")
		after(28 * time.Second)
		after(time.Second, "app.a: routectl move app.a amqp://new --no-carry")

		// A client writes the command of a steering, and that of a move in the history.
		steering.Command = "move app.a amqp://new; touch marker"
		admin.SurveyOf(core).NoteSteering(steering, time.Now())
		edit("move app.a amqp://new $(touch marker)", routetable.VerbAdd, "another", "")
		after(31*time.Second, "app.a: routectl move 'app.*' amqp://new")
	})
}
