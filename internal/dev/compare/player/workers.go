package main

import (
	"context"
	"errors"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
	"github.com/fingerpost/fingerpost/messenger"
)

var (
	errInvalid = errors.New("the job is invalid")
	errOutage  = errors.New("the database is down")
)

// hasOneWorker reports whether one worker gets all jobs. The order is then judged there, and otherwise
// where jobs enter a queue.
func (w *world) hasOneWorker() bool {
	hasSeveralPlaces := w.Path == workload.Hops || (w.Path == workload.Home && w.Has(workload.Edit))
	return w.Workers.Count == 1 && !hasSeveralPlaces
}

func (w *world) startWorkers() {
	places := map[workload.Path][][]string{
		workload.Router: {{routerAddress}},
		workload.Hops:   {{firstBroker}, {secondBroker}},
		workload.Home:   {{routerAddress}},
		workload.Queue:  {w.usedBrokers()},
	}[w.Path]
	for _, hosts := range places {
		for i := range w.Workers.Count {
			time.AfterFunc(time.Duration(i)*time.Millisecond, func() { w.superviseWorker(hosts) })
		}
	}
	if w.Workers.Client == workload.Forward {
		w.startTarget()
	}
	if w.Workers.SendsOn && w.Path == workload.Router {
		go w.withSessions(context.Background(), []string{routerAddress}, w.collectResults)
	}
}

// superviseWorker runs a worker, with its restarts.
func (w *world) superviseWorker(hosts []string) {
	run := func(ctx context.Context) {
		if w.Workers.Client == workload.Plain {
			w.withSessions(ctx, hosts, func(s *amqp.Session) error { return w.receive(ctx, s) })
			return
		}
		for ctx.Err() == nil {
			w.consume(ctx, hosts)
			time.Sleep(reconnectPause)
		}
	}
	for range w.Workers.Restarts {
		ctx, cancel := context.WithTimeout(context.Background(), w.Workers.RestartEvery)
		run(ctx)
		cancel()
	}
	run(context.Background())
}

// check notes that a worker has a job, and returns the error that the job meets now.
func (w *world) check(n int) error {
	if w.hasOneWorker() {
		w.ledger.noteSeen(n)
	}
	described := w.Workers
	isOutage := w.now() >= described.FailFrom && w.now() < described.FailFrom+described.FailFor
	switch {
	case w.ledger.isBad(n):
		return errInvalid
	case isOutage && n%described.FailEvery == 0:
		return errOutage
	}
	return nil
}

// receive is a worker that is written with go-amqp. When ctx ends, it finishes its job and hangs up.
func (w *world) receive(ctx context.Context, session *amqp.Session) error {
	var results *amqp.Sender
	var err error
	if w.Workers.SendsOn {
		if results, err = session.NewSender(ctx, "done", nil); err != nil {
			return err
		}
	}
	jobs, err := session.NewReceiver(ctx, "jobs", &amqp.ReceiverOptions{Credit: int32(w.Workers.Prefetch)})
	if err != nil {
		return err
	}
	for err == nil && ctx.Err() == nil {
		var m *amqp.Message
		if m, err = jobs.Receive(ctx, nil); err == nil {
			err = w.handlePlain(context.WithoutCancel(ctx), m, jobs, results)
		}
	}
	return errors.Join(err, ctx.Err())
}

func (w *world) handlePlain(ctx context.Context, m *amqp.Message, jobs *amqp.Receiver, results *amqp.Sender) error {
	n := numberOf(m)
	err := w.check(n)
	time.Sleep(w.Workers.Pace)
	switch {
	case err == errInvalid:
		return jobs.RejectMessage(ctx, m, nil)
	case err != nil:
		return jobs.ModifyMessage(ctx, m, &amqp.ModifyMessageOptions{DeliveryFailed: true})
	case results == nil:
		w.ledger.noteCompleted(n)
		return jobs.AcceptMessage(ctx, m)
	}
	receipt, err := results.SendWithReceipt(ctx, newJob(n, "done"), nil)
	if err != nil {
		return err
	}
	if !isAccepted(receipt.Wait(ctx)) {
		return jobs.ReleaseMessage(ctx, m)
	}
	return jobs.AcceptMessage(ctx, m)
}

// collectResults receives what workers send on through a router.
func (w *world) collectResults(session *amqp.Session) error {
	ctx := context.Background()
	results, err := session.NewReceiver(ctx, "done", &amqp.ReceiverOptions{Credit: 100})
	for err == nil {
		var m *amqp.Message
		if m, err = results.Receive(ctx, nil); err == nil {
			w.ledger.noteCompleted(numberOf(m))
			err = results.AcceptMessage(ctx, m)
		}
	}
	return err
}

// consume is one life of a worker that is written with the side's messenger.
func (w *world) consume(ctx context.Context, hosts []string) {
	next := targetAddress
	if w.Workers.TargetCapacity > 0 {
		next = targetRouter
	}
	routes := w.routesTo("IN --> amqp://%s/jobs", hosts) + "*jobs --> amqp://" + next + "/done"
	if w.Workers.DeadLetter {
		routes += " ; dead-letter=dead\ndead --> amqp://" + targetAddress + "/dead"
	}
	m, err := messenger.New(messenger.Options{Routes: loadTable(routes + "\n"), Log: w.log})
	must(err)
	handler := w.handleConsumed
	if w.Workers.Client == workload.Forward {
		handler = m.Forward
	}
	if err := m.Consume(ctx, "IN", nil, handler); err != nil {
		w.log.Warn("worker ended", "error", err)
	}
	closing, cancel := context.WithTimeout(context.Background(), workload.Grace)
	defer cancel()
	m.Close(closing)
}

func (w *world) handleConsumed(_ context.Context, d *messenger.Delivery) error {
	n := int(d.Message.Value.(int64))
	err := w.check(n)
	time.Sleep(w.Workers.Pace)
	switch err {
	case errInvalid:
		return d.Reject(err)
	case nil:
		w.ledger.noteCompleted(n)
	}
	return err
}
