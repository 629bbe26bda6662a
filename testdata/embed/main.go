// Embed runs a router from another module. It logs in, and passes a message to a server.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/messenger"
	"github.com/fingerpost/fingerpost/routetable"
)

// users implements forwarder.Users with a single account.
type users struct {
	account *forwarder.Account
	logins  *forwarder.Logins
}

func (u users) Logins() *forwarder.Logins { return u.logins }

func (u users) Account(name string) *forwarder.Account {
	if name != u.account.Name {
		return nil
	}
	return u.account
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	table := routetable.New()
	node := must(forwarder.NewNode(table, forwarder.Options{}))
	defer node.Stop(ctx)
	addr := must(node.Listen("127.0.0.1:0"))

	verifiers := map[string][]forwarder.Verifier{"app": must(forwarder.MakeVerifiers("app", "secret", 4096))}
	node.SetAccess(forwarder.Access{Users: users{
		&forwarder.Account{Name: "app", Role: forwarder.RoleViewer, Send: must(forwarder.NewGrants([]string{"COLOSSUS"}))},
		forwarder.NewLogins(nil, verifiers),
	}})

	server := must(messenger.New(messenger.Options{}))
	defer server.Close(ctx)
	hop := "amqp://" + must(server.Listen(ctx, "amqp://127.0.0.1:0", nil)).Addr().String()
	must(table.Add("COLOSSUS", hop))
	must(table.Add("GUARDIAN", hop))

	client := must(messenger.New(messenger.Options{User: "app", Password: "secret"}))
	defer client.Close(ctx)
	must(client.Routes().Add("*", "amqp://"+addr.String()))
	granted := must(client.Put(ctx, &messenger.Message{Address: "COLOSSUS", Body: []byte("hello")}))
	d := must(server.Get(ctx))
	d.Accept()
	fmt.Printf("%s %s %v\n", d.Message.Address, d.Message.Body, must(granted.Wait(ctx)).State)

	forbidden := must(client.Put(ctx, &messenger.Message{Address: "GUARDIAN"}))
	outcome, _ := forbidden.Wait(ctx) // the error repeats the rejection
	fmt.Println("GUARDIAN", outcome.State)
}
