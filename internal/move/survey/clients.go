package survey

// Closing says which of a broker's clients are closed.
type Closing string

// The choices.
const (
	CloseNone  Closing = ""
	CloseBound Closing = "bound" // clients that cannot follow a change of their home
	CloseAll   Closing = "all"
)

// Clients is the connections that use a broker.
type Clients struct {
	Count  int           `json:"count"`
	Bound  int           `json:"bound"`            // how many of Count cannot follow a home
	Some   []BoundClient `json:"some"`             // up to maxBoundListed of the bound connections
	Silent []string      `json:"silent,omitempty"` // the members that have not answered

	Relayed int `json:"relayed,omitempty"` // how many of Bound use another protocol
}

// BoundClient is a connection that cannot follow a home.
type BoundClient struct {
	Holder
	Client string `json:"client"` // the container id, or else the network address
	Reason string `json:"reason"`
}

// maxBoundListed keeps a member's answer within one message of NATS.
const maxBoundListed = 200

// AddBound counts a connection that cannot follow a home.
func (c *Clients) AddBound(b BoundClient) { c.Add(Clients{Count: 1, Bound: 1, Some: []BoundClient{b}}) }

// Add adds the clients of another router.
func (c *Clients) Add(other Clients) {
	c.Count += other.Count
	c.Bound += other.Bound
	c.Relayed += other.Relayed
	c.Some = append(c.Some, other.Some[:min(len(other.Some), maxBoundListed-len(c.Some))]...)
}
