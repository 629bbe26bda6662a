package ctl

import (
	"testing"

	"github.com/fingerpost/fingerpost/routetable"
)

func TestTabOffersNoWordThatAShellWouldInterpret(t *testing.T) {
	for _, word := range []string{"orders", "eu/*", "dev/%/t", "/queues/a-b_c.d", "größe", "आदेश", "amqp://h:1/a", "amqp://[::1]:5672"} {
		if !isSafeToOffer(word) {
			t.Errorf("%q is not offered", word)
		}
	}
	unsafe := []string{"", "--url=amqp://h", "=ls", "a\xff"}
	for _, c := range " \t\n\x1b\u00a0\u202e'\"`’“\\$;&|<>(){}[]?!~#^" {
		unsafe = append(unsafe, "a"+string(c)+"b")
	}
	for _, word := range unsafe {
		if isSafeToOffer(word) {
			t.Errorf("%q is offered", word)
		}
	}
}

func TestTabOffersNoNameThatAShellWouldTakeForAWildcard(t *testing.T) {
	pattern, _ := routetable.QuotePattern("a*")
	if got := offerName(&routetable.Route{Pattern: pattern}, nil); got != "" {
		t.Errorf("%q is offered", got)
	}
}
