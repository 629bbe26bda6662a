//go:build heavy

package interop

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

const (
	workQueuesGuide = "work-queues.md"
	keepJobs        = "## Keep jobs in a queue"
	guidesJob       = "100" // the job that the commands under keepJobs send
)

// Each worker of the guide fails at one job, and is killed inside another. The first becomes a dead
// letter, and all others are done.
func TestManualWorkersLoseNoJob(t *testing.T) {
	t.Parallel()
	const badJob, longJob = "oops", "3000"
	b := startArtemis(t)
	for _, client := range []string{"Spring", "rhea", "Python", "Go", "go-amqp"} {
		t.Run(client, func(t *testing.T) {
			r := startWorkQueue(t, b)
			jobs := []string{"1", badJob, "2", longJob, "3", "4"}
			for _, job := range jobs {
				r.ctl(t, "send", "JOBS", job)
			}
			startWorker := prepareGuideWorker(t, client, portOf(r.addr))

			var printed []string
			killAndRead := func(worker *process) {
				worker.kill()
				for line := range worker.lines {
					printed = append(printed, line)
				}
			}
			first := startWorker()
			for !slices.Contains(printed, "begun "+longJob) {
				printed = append(printed, first.line())
			}
			time.Sleep(time.Second) // If the worker has acknowledged too early, that reaches the router now.
			killAndRead(first)
			second := startWorker()
			queue := b.queue(t, "jobs")
			eventually(t, "the queue is empty", func() bool { return queue.length(t) == 0 })
			killAndRead(second)

			for _, job := range append(jobs, guidesJob) {
				if job != badJob && !slices.Contains(printed, "done "+job) {
					t.Errorf("the job %s is not done: %q", job, printed)
				}
			}
			var dead []string
			for _, m := range b.drain(t, "failed") {
				dead = append(dead, string(m.GetData()))
			}
			if !slices.Equal(dead, []string{badJob}) {
				t.Errorf("the dead letters are %q, want only %q", dead, badJob)
			}
		})
	}
}

// The notes on JMS recommend the options that the guide's worker is tested with.
func TestManualSpringWorkerHasTheRecommendedURL(t *testing.T) {
	t.Parallel()
	_, recommended, _ := strings.Cut(strings.TrimSpace(block(t, "jms.md", jmsJobs, "text")), "?")
	worker := strings.Join(strings.Fields(block(t, workQueuesGuide, "## Spring", "java")), "")
	if !strings.Contains(strings.ReplaceAll(worker, `"+"`, ""), "?"+recommended+`"`) {
		t.Errorf("the worker's options are not %s", recommended)
	}
}

// startWorkQueue follows the guide's commands, and keeps its router running.
func startWorkQueue(t *testing.T, b *artemis) *guideRouter {
	return startWorkQueueAt(t, b.addr, strings.NewReplacer())
}

// startWorkQueueAt is startWorkQueue for any broker. queues rewrites the addresses in the commands.
func startWorkQueueAt(t *testing.T, broker string, queues *strings.Replacer) *guideRouter {
	s := newStage(t)
	s.free["5682"] = portOf(broker)
	writeTexts(t, s.dir, map[string]string{"broker-password": brokers.Password})
	script := queues.Replace(block(t, workQueuesGuide, keepJobs, "sh"))
	configure, edit, _ := strings.Cut(script, "router --config router.yaml &\n")
	s.follow(strings.ReplaceAll(configure, "user: fingerpost", "user: "+brokers.User))
	r := &guideRouter{stage: s}
	r.start()
	r.follow(edit)
	return r
}

// prepareGuideWorker returns a function that starts a worker of the guide. Only its port is changed.
func prepareGuideWorker(t *testing.T, client, port string) func() *process {
	save := func(fence, name string) string {
		return scratchFile(t, name, strings.ReplaceAll(block(t, workQueuesGuide, "## "+client, fence), "5673", port))
	}
	var command []string
	switch client {
	case "Spring":
		jars, err := brokers.Installed("JMS", "jms")
		if err != nil {
			t.Fatal(err)
		}
		file := save("java", "Worker.java")
		classPath := filepath.Dir(file) + ":" + filepath.Join(jars, "*")
		outputIn(t, ".", "javac", "-J-XX:TieredStopAtLevel=1", "-cp", classPath, file)
		command = []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classPath, "Worker"}
	case "rhea":
		file := save("js", "worker.mjs")
		symlink(t, filepath.Join(clients, "node_modules"), filepath.Join(filepath.Dir(file), "node_modules"))
		command = []string{nodeProgram, file}
	case "Python":
		command = []string{pythonProgram, save("python", "worker.py")}
	case "Go", "go-amqp":
		program := filepath.Join(t.TempDir(), "worker")
		outputIn(t, ".", "go", "build", "-o", program, save("go", "main.go"))
		command = []string{program}
	}
	return func() *process { return start(t, client, command[0], command[1:]...) }
}
