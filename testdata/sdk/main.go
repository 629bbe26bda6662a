// Command sdk uses brokers through their makers' client libraries, for the tests in interop. It is a
// module of its own so that the product does not depend on those libraries.
//
//	sdk rabbitmq|shop|declaring|servicebus HOST:PORT USER PASSWORD
//
// Each line of the input names a case. The program answers with one line, which says what the case
// has observed. rabbitmq.txt and servicebus.txt have the right answers.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"time"
)

// patience bounds a case. Only one that fails takes that long.
const patience = 30 * time.Second

// run is one run of a case.
type run struct {
	ctx                  context.Context
	addr, user, password string
	observed             []string
}

func main() {
	libraries := map[string]map[string]func(*run){
		"rabbitmq": rabbitCases(), "shop": new(shop).cases(), "declaring": new(declaring).cases(), "servicebus": serviceBusCases(),
	}
	if len(os.Args) != 5 || libraries[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: sdk rabbitmq|shop|declaring|servicebus HOST:PORT USER PASSWORD")
		os.Exit(2)
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		r := &run{ctx: ctx, addr: os.Args[2], user: os.Args[3], password: os.Args[4]}
		r.try(libraries[os.Args[1]][input.Text()])
		cancel()
		fmt.Println(strings.Join(r.observed, "; "))
	}
}

// try runs a case, and notes the error at which check has ended it.
func (r *run) try(steps func(*run)) {
	defer func() {
		if failure := recover(); failure != nil {
			r.note("FAILED", failure)
		}
	}()
	steps(r)
}

func (r *run) note(what string, value any) {
	r.observed = append(r.observed, strings.ReplaceAll(fmt.Sprint(what, " ", value), "\n", " "))
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
