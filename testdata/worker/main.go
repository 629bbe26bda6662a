// Worker takes jobs with go-amqp's defaults, for TestFailingWorkers.
//
//	worker URL ADDRESS OUTAGE-FILE
//
// While the file exists, each job fails. The job "deadly" ends the process.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/Azure/go-amqp"
)

func main() {
	log.Fatal(work(context.Background(), os.Args[1], os.Args[2], os.Args[3]))
}

func work(ctx context.Context, url, address, outageFile string) error {
	conn, err := amqp.Dial(ctx, url, nil)
	if err != nil {
		return err
	}
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		return err
	}
	receiver, err := session.NewReceiver(ctx, address, nil)
	if err != nil {
		return err
	}
	for {
		m, err := receiver.Receive(ctx, nil)
		if err != nil {
			return err
		}
		if doJob(string(m.GetData()), outageFile) {
			err = receiver.AcceptMessage(ctx, m)
		} else {
			err = receiver.ModifyMessage(ctx, m, &amqp.ModifyMessageOptions{DeliveryFailed: true})
		}
		if err != nil {
			return err
		}
	}
}

func doJob(job, outageFile string) (isDone bool) {
	time.Sleep(10 * time.Millisecond)
	if job == "deadly" {
		fmt.Println("crashed", job)
		os.Exit(1)
	}
	if _, err := os.Stat(outageFile); err == nil {
		fmt.Println("failed", job)
		return false
	}
	fmt.Println("done", job)
	return true
}
