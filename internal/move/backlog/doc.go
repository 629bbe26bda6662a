// Package backlog asks a broker about its queues, with the hop's own login. Read [Ask] first, which
// counts their messages. [Brokers] does that for the addresses of a survey, lists queues, and tries links.
//
// AMQP has no such questions, so each product is asked in its own way: artemis.go and rabbitmq.go.
// The product is read from the broker's open, and no other is sent a request, since many brokers
// create a queue for an address that they do not know. client.go carries the requests.
package backlog
