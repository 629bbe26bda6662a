package forwarder

import (
	"time"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Source names a broker's queue from which the node pulls messages and routes them. A message is
// accepted at the broker only when its copies are. [Options.Hops] says how the broker is dialled.
type Source struct {
	// Name identifies the source. It has up to 64 letters, digits, dots, hyphens and underscores, and begins
	// with a letter or digit.
	Name string `json:"-"`
	// URL is the queue, as amqp://HOST:PORT/ADDRESS or the same with amqps. It must not contain a login.
	URL string `json:"url"`
	// To is the name by which the messages are routed. If it is empty, each message is routed by its own
	// "to" property.
	To string `json:"to,omitempty"`
	// Selector is an optional JMS selector for the broker to apply.
	Selector string `json:"selector,omitempty"`
	// Capabilities lists the capabilities of the link's source, such as "queue".
	Capabilities []string `json:"capabilities,omitempty"`
	// Member is the name of the one router of a cluster that runs the source. If it is empty, the members
	// that have the source choose one. Sources of [Node.SetSources] are the same if their Name and URL are.
	Member string `json:"member,omitempty"`
	// Prefetch limits the messages that the node has unsettled, including held messages. Zero means no
	// limit.
	Prefetch int `json:"prefetch,omitempty"`
	// DetachWhenIdle detaches the link while To has no receiver. The detach deletes an auto-delete queue. It
	// requires To.
	DetachWhenIdle bool `json:"detachWhenIdle,omitempty"`
	// Carry makes the source a carrier, which moves a queue's messages to the broker that To has moved to. A
	// carrier is detached while To has no route or leads to the source's own broker. It requires To.
	Carry bool `json:"carry,omitempty"`
}

// Check validates the source. It returns the first error, and the key of the invalid field, such as "url".
// The error never shows a password.
func (s *Source) Check() (key string, err error) { return (*dataplane.Source)(s).Check() }

// SourceState describes a source for operators. The counts begin when the source starts.
type SourceState struct {
	Source
	// State is "connecting", "running", "waiting", "detached", "paused", "refused", "reconnecting", "unused"
	// or "elsewhere".
	State        string
	Origin       string        // "config", or "operator" for a source that is stored in the table
	RunsAt       []string      // the one member of a cluster that runs a source without a Member
	WaitingFor   string        // what is missing, if State is "waiting" or "detached"
	Warning      string        // a risk of losing messages although the source runs; usually empty
	LastError    string        // the latest error, which remains after the source has recovered
	LastErrorAt  time.Time     // the time of LastError, or zero
	Received     uint64        // the messages that the broker has sent
	Accepted     uint64        // those that were accepted at the broker, including dead letters
	DeadLettered uint64        // the dead letters that were accepted
	Expired      uint64        // the messages that expired and were not dead-lettered
	Retries      uint64        // the failed attempts after which a message was held
	InFlight     int           // the messages whose copies have no outcome yet
	Held         int           // the messages that wait for a route, a retry or an operator
	SetAside     int           // those of Held that have failed for good, and have no dead letter
	SetAsideFor  string        // why the latest of those was set aside
	Silent       time.Duration // how long the connected broker has been silent, once the node has noticed
}

func sourceStateOf(s dataplane.SourceState) SourceState {
	return SourceState{
		Source:       Source(s.Source),
		Origin:       s.Origin,
		State:        s.State,
		RunsAt:       s.RunsAt,
		WaitingFor:   s.WaitingFor,
		Warning:      s.Warning,
		LastError:    s.LastError,
		LastErrorAt:  s.LastErrorAt,
		Received:     s.Received,
		Accepted:     s.Accepted,
		DeadLettered: s.DeadLettered,
		Expired:      s.Expired,
		Retries:      s.Retries,
		InFlight:     s.InFlight,
		Held:         s.Held,
		SetAside:     s.SetAside,
		SetAsideFor:  s.SetAsideFor,
		Silent:       s.Silent,
	}
}
