package forwarder_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

// staff is a fixed set of users. It implements forwarder.Users.
type staff struct {
	accounts map[string]*forwarder.Account
	logins   *forwarder.Logins
}

func (s staff) Account(name string) *forwarder.Account { return s.accounts[name] }
func (s staff) Logins() *forwarder.Logins              { return s.logins }

// A user logs in with a password, and may send only to the addresses that the account grants.
func ExampleAccess() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	// The node needs only the hashes of a password.
	verifiers, err := forwarder.MakeVerifiers("alice", "secret", 0)
	if err != nil {
		log.Fatal(err)
	}
	orders, err := forwarder.NewGrants([]string{"orders/*"})
	if err != nil {
		log.Fatal(err)
	}
	users := staff{
		accounts: map[string]*forwarder.Account{"alice": {Name: "alice", Send: orders}},
		logins:   forwarder.NewLogins(nil, map[string][]forwarder.Verifier{"alice": verifiers}),
	}

	table := routetable.New()
	table.Add("*", "null") // This route accepts and discards every message.
	node, err := forwarder.NewNode(table, forwarder.Options{Access: forwarder.Access{Users: users}})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Stop(ctx)
	addr, err := node.Listen("127.0.0.1:0") // The node has users, so every client has to log in.
	if err != nil {
		log.Fatal(err)
	}

	client, err := messenger.New(messenger.Options{User: "alice", Password: "secret"})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close(ctx)
	client.Routes().Add("*", "amqp://"+addr.String())
	for _, address := range []string{"orders/eu", "payroll"} {
		tracker, err := client.Put(ctx, &messenger.Message{Address: address})
		if err != nil {
			log.Fatal(err)
		}
		outcome, err := tracker.Wait(ctx)
		fmt.Println(address, outcome.State)
		if refusal, ok := errors.AsType[*messenger.Error](err); ok {
			fmt.Println(refusal.Condition)
		}
	}
	// Output:
	// orders/eu accepted
	// payroll rejected
	// amqp:unauthorized-access
}
