// Package backlog asks a broker how many messages wait at its addresses. Read [Ask] first.
// [Fill] does that for the addresses of a survey, at all their hops.
//
// AMQP has no such question, so each product is asked in its own way: artemis.go and rabbitmq.go.
// The product is read from the broker's open, and no link is attached at any other, since many
// brokers create a queue for an address that they do not know. client.go carries the requests.
package backlog
