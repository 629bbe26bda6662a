package product

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// Name is a broker product whose behaviour the router knows. It is empty for any other product.
type Name string

// The products.
const (
	Artemis  Name = "Artemis"
	Classic  Name = "ActiveMQ Classic"
	RabbitMQ Name = "RabbitMQ"
)

// Of returns the broker product that has sent an open.
func Of(open *wire.Open) Name {
	switch name := nameOf(open); {
	case name == "RabbitMQ":
		return RabbitMQ
	case strings.Contains(strings.ToLower(name), "artemis"):
		return Artemis
	case name == "ActiveMQ":
		return Classic
	}
	return ""
}

// IsBroker reports whether a peer is known to be a broker or a router, and not an application.
func IsBroker(open *wire.Open) bool {
	return nameOf(open) == "fingerpost" || Of(open) != ""
}
