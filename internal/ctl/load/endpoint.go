package load

import (
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// endpoint is the common part of senders, receivers and idle connections. It has empty callbacks,
// and handles the loss of a link or connection.
type endpoint struct {
	conn   *amqp.Conn
	runner *runner
}

func (e *endpoint) Opened() {}

// Attached counts an attached link.
func (e *endpoint) Attached(*engine.Link) { e.runner.linkUp() }

// Detached ends the run with an error, unless it is already ending.
func (e *endpoint) Detached(_ *engine.Link, err error) { e.runner.lost("link", err) }

func (e *endpoint) Transfer(*engine.InDelivery, []byte, bool)           {}
func (e *endpoint) Aborted(*engine.InDelivery)                          {}
func (e *endpoint) RemoteSettled(*engine.InDelivery, []byte)            {}
func (e *endpoint) Sent(*engine.OutDelivery)                            {}
func (e *endpoint) Settled(*engine.OutDelivery, wire.StateKind, []byte) {}
func (e *endpoint) Flow(*engine.Link)                                   {}
func (e *endpoint) InDropped(*engine.InDelivery)                        {}
func (e *endpoint) OutDropped(*engine.OutDelivery, bool)                {}
func (e *endpoint) AfterInput(bool)                                     {}
func (e *endpoint) BeforeFlush()                                        {}
func (e *endpoint) TakeWork() amqp.Work                                 { return nil }

// Closed ends the run with an error, unless it is already ending.
func (e *endpoint) Closed(err error) { e.runner.lost("connection", err) }
