// Package forwarder is an AMQP 1.0 router that a Go program can embed. It looks up each message's
// address in a [routetable.Table], sends a copy to every match, and gives the sender one outcome
// for all copies. The message is not changed, so the next router can look it up again.
//
//	table := routetable.New()
//	node, err := forwarder.NewNode(table, forwarder.Options{})
//	addr, err := node.Listen("127.0.0.1:5672")
//	table.Add("COLOSSUS", "amqp://127.0.0.1:7001") // takes effect at once
//	node.Stop(ctx)                                 // waits for messages in flight
//
// A client that attaches a receiver becomes a route too, and routectl can manage the node.
//
// The program itself sends and receives with the package messenger, as a client on loopback.
//
// # Names for your program
//
//   - Start a node: [NewNode] returns a [Node], given [Options] with [Limits] and perhaps a [Network].
//   - Accept clients: [Node.Listen], or [Node.ListenWith] for TLS, SASL and WebSocket, with
//     [ListenOptions] and [WebSocketOptions].
//   - Authenticate them: [Access] has [Users], [Tokens] and a [TrustPolicy]. [NewLogins] makes [Logins]
//     from each [Verifier] of [MakeVerifiers] or [ParseVerifier]. [Node.SetAccess] and
//     [Node.Reauthenticate] apply a change.
//   - Authorise them: an [Account] has a [Role], [EditLists], and [Grants] from [NewGrants].
//   - Dial brokers: [Hops] has a [Hop] for each [HopKey], and [Node.SetHops] replaces them. A
//     [TokenSource] supplies a [Token] in place of a password.
//   - Share names with a hub: [Node.Join].
//   - Pull from a queue: [Source] and [Node.SetSources].
//   - Decide what becomes of messages: [Node.SetDeadLetter], [Node.SetLenientFanOut], and
//     [Node.SetAddressRules] with an [AddressRule] from [NewAddressRule].
//   - Lead a route to your own code: [Node.Handle] takes a [Scheme], whose [Outlet] gives each [Copy] of a
//     [Message] an [Outcome] of some [OutcomeKind], such as one from [Rejected].
//   - Count traffic: [Node.Counters]; [Node.RouteTraffic] for [Traffic]; and [Node.Stats] for [Stats],
//     which has [RouteStats], [HopStats], [Outcomes] and a [Histogram].
//   - See who is there: [Node.Name] and [Node.ID]; [Node.Connections], [Node.Links], [Node.Hops] and
//     [Node.Sources], for each [Connection], [Link] with its [Backlog], [HopState] and [SourceState].
//   - See what fails: [Node.Unrouted] lists what is [Lost], and [Node.FailingRoutes] each [FailingRoute].
//   - Stop: [Node.CloseConnection], [Node.StopListening] and [Node.Stop].
package forwarder
