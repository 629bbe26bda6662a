package ctl

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/ctl/canary"
	"github.com/fingerpost/fingerpost/routetable"
)

// canaryFlags holds the flags of routectl canary.
type canaryFlags struct {
	canary.Options
	steps, maxFailed, check string
	isDryRun                bool
}

func canaryCommand(r *run) *cobra.Command {
	var o canaryFlags
	c := &cobra.Command{
		Use: "canary NAME NEW_ADDRESS", Short: "raise a new version's share step by step, or take it back", Args: arguments(cobra.ExactArgs(2)),
		RunE: func(c *cobra.Command, argv []string) error {
			if err := o.complete(argv); err != nil {
				return err
			}
			if !c.Flags().Changed("timeout") && o.Hold > o.Timeout/2 { // A step also needs time after its hold.
				o.Timeout += o.Hold
			}
			return r.canary(c.Context(), o, repeatedFlags(c, func(name string) bool { return c.InheritedFlags().Lookup(name) != nil }))
		},
	}
	f := c.Flags()
	f.StringVar(&o.steps, "steps", "5,25,50", "the `SHARES` that are judged, in percent; the last may be 100")
	f.DurationVar(&o.Hold, "hold", time.Minute, "each step lasts at least this `DURATION`")
	f.Uint64Var(&o.Copies, "copies", 100, "each step needs this `NUMBER` of answered copies at the new address; 0 needs --check")
	f.StringVar(&o.maxFailed, "max-failed", "1%", "the new address's failed or released share may exceed the old one's by this `PERCENTAGE`")
	f.DurationVar(&o.AnswerWithin, "answer-within", 30*time.Second, "take the canary back if a copy is unanswered for this `DURATION`")
	f.DurationVar(&o.Timeout, "timeout", 15*time.Minute, "take the canary back if a step lasts this `DURATION`; a --hold above half the default is added to the default")
	f.StringVar(&o.check, "check", "", "a shell `COMMAND` that must exit with 0 after each step")
	f.BoolVar(&o.isDryRun, "dry-run", false, "show the refusals or the first edit, and change nothing")
	return c
}

// complete checks the command line, and fills in the options that are written as text.
func (o *canaryFlags) complete(argv []string) error {
	o.Name = argv[0]
	o.Address = argv[1]
	if err := (edit{operation: "ADD", arguments: rowArguments(argv, nil)}).check(); err != nil {
		return usage("canary: %v", errors.Unwrap(err))
	}
	previous := 0.0
	for word := range strings.SplitSeq(o.steps, ",") {
		share, isValid := parsePercent(word)
		if !isValid || share <= previous || (share == 100 && previous == 0) {
			return usage("--steps %q: give rising shares between 0 and 100, such as 5,25,50", o.steps)
		}
		o.Steps = append(o.Steps, share)
		previous = share
	}
	maxFailed, isValid := parsePercent(o.maxFailed)
	o.MaxFailed = maxFailed / 100
	switch {
	case !isValid:
		return usage("--max-failed %q: give a percentage from 0%% to 100%%, such as 0.5%%", o.maxFailed)
	case o.Hold < 0:
		return usage("--hold cannot be negative")
	case o.AnswerWithin <= 0 || o.Timeout <= 0:
		return usage("--answer-within and --timeout must be above 0")
	case o.Copies == 0 && strings.TrimSpace(o.check) == "":
		return usage("--copies 0 would promote without any evidence: give --check too")
	}
	return nil
}

func parsePercent(word string) (percent float64, isValid bool) {
	word = strings.TrimSpace(word)
	percent, _ = strconv.ParseFloat(strings.TrimSuffix(word, "%"), 64) // shareText decides.
	return percent, shareText.MatchString(word) && percent <= 100
}

// canary runs the command. accessFlags say how a command that it suggests reaches the router.
func (r *run) canary(ctx context.Context, o canaryFlags, accessFlags []string) error {
	router := &canaryRouter{connect: r.caller, name: o.Name, address: o.Address}
	defer router.close()
	output := &canaryOutput{run: r, accessFlags: accessFlags}
	o.Router = router
	o.Output = output
	if o.check != "" {
		o.Check = func(ctx context.Context) error { return output.runCheck(ctx, o.check) }
	}
	x, plan, err := canary.Begin(o.Options)
	if err != nil {
		return err
	}
	output.canary = x
	if len(plan.Refusals) > 0 {
		refusal := &fault{status: exitNo, text: fmt.Sprintf("canary %s: %s", o.Name, plan.Refusals[0])}
		for _, more := range plan.Refusals[1:] {
			refusal.details = append(refusal.details, "also: "+cell(more))
		}
		return refusal
	}
	if plan.IsDialled && o.check == "" {
		output.warn(routetable.MaskUserinfo(o.Address) + " leads to a dialled hop. If that is a broker's queue, it accepts everything: " +
			"judge its consumers with --check")
	}
	if o.Hold >= o.Timeout {
		output.warn(fmt.Sprintf("no step can be held for %v within --timeout %v: raise that too", o.Hold, o.Timeout))
	}
	if x.Share() == 100 {
		output.warn("nothing was judged, since " + routetable.MaskUserinfo(o.Address) + " has all messages already: " +
			"give each version a name of its own")
	}
	if o.isDryRun {
		return r.rehearseCanary(ctx, x, router)
	}
	ctx, stop := outlastTerminal(ctx)
	defer stop()
	return output.conclude(x.Finish(ctx))
}

// outlastTerminal is for a command that has to clean up. A pipe whose reader leaves does not end the process, and a
// terminal that closes counts as Ctrl-C.
func outlastTerminal(ctx context.Context) (_ context.Context, stop func()) {
	brokenPipes := make(chan os.Signal, 1)
	signal.Notify(brokenPipes, syscall.SIGPIPE)
	stopHangUps := func() {}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it.
		ctx, stopHangUps = signal.NotifyContext(ctx, syscall.SIGHUP)
	}
	return ctx, func() {
		stopHangUps()
		signal.Stop(brokenPipes)
	}
}

func (r *run) rehearseCanary(ctx context.Context, x *canary.Run, router *canaryRouter) error {
	if x.Share() == 100 {
		return r.printResult(result{Note: "the new address has all messages already", DryRun: true})
	}
	if x.Share() > 0 {
		fmt.Fprintf(r.sentences(), "The canary would go on at %v%%. This edit would follow that step:\n", x.Share())
	}
	rehearsed, err := router.apply(ctx, editsOf(x.OpsFor(x.NextShare())), applyOptions{dryRun: true})
	if err != nil {
		return err
	}
	rehearsed.hasRevision = false // This command has no --if-revision to suggest.
	return r.printResult(rehearsed)
}

// canaryOutput is the canary.Output of a command line.
type canaryOutput struct {
	run         *run
	canary      *canary.Run
	accessFlags []string

	mu sync.Mutex // guards the output, to which the check writes too
}

// Event ignores a write error, which must not leave the split standing.
func (o *canaryOutput) Event(e canary.Event) {
	o.mu.Lock()
	defer o.mu.Unlock()
	_ = o.run.stream().item(e, cell(e.Text))
	if e.Kind == canary.Promoted {
		fmt.Fprintln(o.run.sentences(), "If you keep the table in a file, update it now: routectl store FILE")
	}
}

func (o *canaryOutput) Progress(text string) { o.run.progress.set(text) }

func (o *canaryOutput) Away(err error) {
	o.Progress("waiting for the router")
	o.warn(fmt.Sprintf("%v; trying again for %v", err, canary.RetryFor))
}

func (o *canaryOutput) warn(text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintln(o.run.env.Stderr, "warning: "+cell(text))
}

// runCheck runs a shell command, and then shows its output on standard error.
func (o *canaryOutput) runCheck(ctx context.Context, command string) error {
	shell := exec.CommandContext(ctx, "/bin/sh", "-c", command)
	if runtime.GOOS == "windows" {
		shell = exec.CommandContext(ctx, "cmd", "/C", command)
	}
	shell.WaitDelay = time.Second // A process that the check leaves behind may keep the output open.
	output, err := shell.CombinedOutput()
	o.mu.Lock()
	defer o.mu.Unlock()
	for line := range strings.Lines(string(output)) {
		fmt.Fprintln(o.run.env.Stderr, strings.TrimSuffix(line, "\n"))
	}
	if errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	return err
}

// conclude returns the command's error for the result of a run.
func (o *canaryOutput) conclude(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, canary.ErrTakenBack):
		return silentNo
	}
	f := &fault{status: exitNo, text: "canary: " + err.Error()}
	if statusOf(err) == exitUnreachable {
		f.status = exitUnreachable
	}
	if words := o.canary.WayBack(); words != nil && !errors.Is(err, canary.ErrEdited) {
		f.details = []string{"The split stands. Run the same command to go on, or undo it: " +
			shellword.Join(slices.Concat([]string{"routectl"}, o.accessFlags, words)...)}
	}
	return f
}
