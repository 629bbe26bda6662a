package workload

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Grace is how long a router or a messenger may take to stop. It is the default of shutdownGrace.
const Grace = 10 * time.Second

// Workload is one use of the product. Its times count from the start of the run.
type Workload struct {
	Path    Path
	Group   string        // the pick of a group of both brokers; if it is empty, only the first is used
	Product Product       // what the brokers behave like
	Confirm time.Duration // how long a broker takes to confirm a message
	Timeout time.Duration // the router's delivery timeout
	Table   Table
	// Capacity is how many jobs may wait in a broker's queue before it rejects more. 0 means any number.
	Capacity int
	Senders  []Sender
	Workers  Workers
	Events   []Event
}

// Path says what lies between the senders and the workers.
type Path string

// The paths.
const (
	Router Path = "a router"                // all clients are attached to a router, and there is no broker
	Hops   Path = "a router's dialled hops" // senders use a router, and each broker has its own workers
	Home   Path = "a router's home"         // all clients reach the brokers by a link route
	Queue  Path = "a queue"                 // all clients dial the brokers, and there is no router
)

// Table says what a router's message routes do besides leading to the workers.
type Table struct {
	Name   bool // jobs pass a named route
	Rename bool // a route gives the senders' address a new name, which its own pattern matches
	FanOut bool // each job must also reach an audit queue
}

// Product is a kind of broker, named as in its open frame.
type Product string

// The products.
const (
	Artemis  Product = "apache-activemq-artemis" // gives a job 10 attempts
	RabbitMQ Product = "RabbitMQ"                // gives a job 20 attempts, and counts a release as one
)

// Attempts returns how often the product delivers a job before it gives it up.
func (p Product) Attempts() int {
	if p == RabbitMQ {
		return 20
	}
	return 10
}

// Sender is a client with one session. It reconnects, but sends no job twice.
type Sender struct {
	Start      time.Duration
	Jobs       int
	Gap        time.Duration // between jobs; 0 sends a batch
	Links      int           // the links take equal shares of the jobs, one link after the other
	Presettled bool

	// NewName makes the sender use the name that the table's rename leads to.
	NewName bool
}

// Workers describes the workers, which are all alike.
type Workers struct {
	Client   Client
	Count    int
	Pace     time.Duration // how long a job takes
	Prefetch int           // the credit of a Plain worker; the others use their defaults
	SendsOn  bool          // a Plain worker sends each job to another address before it accepts

	// The worker fails every FailEvery-th job from FailFrom, for FailFor. For Forward, its target
	// releases them. 0 means none.
	FailEvery         int
	FailFrom, FailFor time.Duration

	// Every BadEvery-th job is invalid, so the worker or the target rejects it. 0 means none.
	BadEvery   int
	DeadLetter bool // the route of Forward has the column dead-letter

	// TargetCapacity makes the target of Forward a slow queue behind a router of its own, which is
	// full with so many jobs. With 0, the target is a service that Forward dials.
	TargetCapacity int

	Restarts     int // how often each worker is stopped and started
	RestartEvery time.Duration
}

// Client is how a worker is written.
type Client string

// The clients.
const (
	Plain   Client = "go-amqp"
	Consume Client = "Consume"
	Forward Client = "Forward"
)

// Event is something that happens to the router or to a broker.
type Event struct {
	Kind Kind
	At   time.Duration
	For  time.Duration // how long the program then stays down
}

// Kind is the kind of an event.
type Kind string

// The kinds.
const (
	Kill        Kind = "the first broker is killed"
	Restart     Kind = "the first broker restarts"
	KillStandby Kind = "the second broker is killed" // at time 0, it is not running when the others start
	Stop        Kind = "the router is stopped"
	Edit        Kind = "the table is edited" // to lead to the second broker; without brokers, another address gets a route
)

// Counts is the result of a run. Invalid jobs are in none of the counts.
type Counts struct {
	Lost      int // accepted, but neither completed nor in a queue, or without its audit copy
	Dropped   int // the same, but pre-settled
	Stranded  int // accepted or pre-settled, and still in a queue when nothing moves any more
	Failed    int // unsettled, and the sender was not told accepted
	Doubled   int // completed or audited more than once, or completed and still in a queue
	Reordered int // overtaken by a later job of the same session, also while it is still in a queue
	Attempts  int // attempts that brokers have counted as failed
}

// Gone returns the number of jobs that are lost or dropped.
func (c Counts) Gone() int { return c.Lost + c.Dropped }

// Undelivered returns the number of jobs that are gone, stranded or failed.
func (c Counts) Undelivered() int { return c.Gone() + c.Stranded + c.Failed }

// Jobs returns the number of jobs of all senders.
func (w Workload) Jobs() (n int) {
	for _, s := range w.Senders {
		n += s.Jobs
	}
	return n
}

// Has reports whether an event of a kind happens.
func (w Workload) Has(kind Kind) bool {
	return slices.ContainsFunc(w.Events, func(e Event) bool { return e.Kind == kind })
}

// String describes the workload, with one part on each line.
func (w Workload) String() string {
	path := "through " + string(w.Path)
	if w.Path != Queue || w.Workers.TargetCapacity > 0 {
		path += fmt.Sprintf(", delivery timeout %v", w.Timeout)
	}
	if w.Path != Router || w.Workers.TargetCapacity > 0 {
		path += fmt.Sprintf(", %s confirms in %v", w.Product, w.Confirm)
	}
	if w.Group != "" {
		path += ", two brokers with pick=" + w.Group
	}
	if w.Capacity > 0 {
		path += fmt.Sprintf(", a queue holds %d jobs", w.Capacity)
	}
	lines := []string{path}
	if w.Table != (Table{}) {
		lines = append(lines, fmt.Sprintf("table %+v", w.Table))
	}
	for _, s := range w.Senders {
		lines = append(lines, fmt.Sprintf("sender %+v", s))
	}
	lines = append(lines, w.Workers.String())
	for _, e := range w.Events {
		line := fmt.Sprintf("at %v %s", e.At, e.Kind)
		if e.For > 0 {
			line += fmt.Sprintf(", and is down for %v", e.For)
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

func (w Workers) String() string {
	text := fmt.Sprintf("%d × %s, %v for a job", w.Count, w.Client, w.Pace)
	if w.Client == Plain {
		text += fmt.Sprintf(", prefetch %d", w.Prefetch)
	}
	if w.SendsOn {
		text += ", sends on"
	}
	if w.FailEvery > 0 {
		text += fmt.Sprintf(", 1 job in %d fails from %v for %v", w.FailEvery, w.FailFrom, w.FailFor)
	}
	if w.BadEvery > 0 {
		text += fmt.Sprintf(", 1 job in %d is invalid", w.BadEvery)
	}
	if w.DeadLetter {
		text += ", with dead-letter"
	}
	if w.TargetCapacity > 0 {
		text += fmt.Sprintf(", to a queue for %d jobs behind a router", w.TargetCapacity)
	}
	if w.Restarts > 0 {
		text += fmt.Sprintf(", %d restarts %v apart", w.Restarts, w.RestartEvery)
	}
	return text
}
