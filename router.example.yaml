# A configuration of the router: router --config router.example.yaml. Every key is here; those that are left out have the values shown.
name: east-1                        # for people; default: fingerpost- and a part of the node id
state: ./state                      # directory that keeps the table and its history, relative to this file; default: nothing is kept
listeners:                          # default: amqp://127.0.0.1:5672
  - url: "amqp://127.0.0.1:5672"
    tls: {cert: "", key: "", clientCA: ""}   # of amqps: files in PEM, relative to this file; clientCA signs the certificates of clients
    sasl: []                        # default: ANONYMOUS; SCRAM-SHA-256, -512, -1 and PLAIN where there are users; EXTERNAL where there is a clientCA
    allowInsecurePlain: false       # PLAIN without TLS for clients that are not local
    direct: false                   # an address that matches no row and is an amqp URL is dialled
    shared: false                   # receivers share a plain name, each message going to one of them, where they do not ask for copies (capability topic, distribution mode copy)
    streaming: true                 # false: receivers get a message of more than 1 MiB only when all of it has arrived; it waits in the spool
  # - {url: "amqps://0.0.0.0:5671", tls: {cert: tls.crt, key: tls.key, clientCA: ca.crt}, sasl: [EXTERNAL, SCRAM-SHA-256, PLAIN]}
  # - {url: "ws://127.0.0.1:5673"}  # AMQP over WebSocket; wss with tls
  # - {url: "rembus+ws://127.0.0.1:8338"}   # Rembus over WebSocket; rembus+wss with tls; rembus+tcp, rembus+tls
users: ""                           # file of those who may log in (routectl user add); relative to this file
http:                               # default with --config or --listen: off
  listen: "127.0.0.1:8080"          # /healthz, /readyz, /metrics, /amqp: AMQP over WebSocket, and /api/{domain}/relay/connect: the relay
  tls: {cert: "", key: "", clientCA: ""}   # as of a listener; nothing in it: plain HTTP
  sasl: []                          # as of a listener, for /amqp; without ANONYMOUS the pages need a login too. Default: ANONYMOUS only without users, or if an AMQP listener allows it
  allowInsecurePlain: false         # as of a listener, for /amqp
  streaming: true                   # as of a listener, for /amqp
  metrics: open                     # login: /metrics needs a user with the role viewer
  hosts: []                         # names that HTTP and WebSocket listeners on loopback answer to, besides IP addresses and localhost: router.example, or *
  origins: []                       # web pages that may use WebSockets and the Rembus gateway: https://app.example, or *; programs may anyway, and pages of the address itself
relay:                              # clients ask and servers serve topics, over WebSockets of the HTTP listener
  keys: ""                          # file of keys, relative to this file, read again when it changes; default: there is no relay
  busy: 30s                         # an op that the other side's connection does not take by then fails with busy
  maxData: 1MiB                     # of data in one op; a larger one is a bad_request
  maxMessage: 16MiB                 # of a message of up to 100 ops; a larger one closes the connection with 1009
mesh:                               # Rembus: listeners rembus+ws, rembus+wss, rembus+tcp, rembus+tls
  eid: auto                         # marks commands that this router has seen; or a number from 2^32 on
  policy: first_up                  # how one of several exposers is chosen: first_up, round_robin, less_busy
  admins: [boss]                    # names that may give privileged commands, from this machine or with a proof; []: nobody
  tenants: {}                       # pins by tenant, "." for names without one: with the pin a component may register a key for its name
  keys: ""                          # directory of public keys and secrets; default: mesh/keys in the state directory, without one in memory
  server: false                     # nothing is relayed between components and routers: they reach what is here by other wires, and that reaches them
  authenticated: false              # every connection has to prove a name within 3 s; until then only local clients are served
  overwrite: false                  # a second connection of a name ends the first; else it is refused
  reactive: asked                   # a subscriber gets publishes after its command reactive; always: also without it
  allowShutdown: false              # the command shutdown ends the router; else its listeners and connections of Rembus alone
  ackTimeout: 2s                    # for an ack of a publish
  sendRetries: 10                   # how often one is sent again; -1: never
  requestTimeout: 20s               # for the answer of a method
  maxMessage: 16MiB                 # of a message, less 16 KiB for what the router adds
  retention: 24h                    # how long publishes are kept for components that come later, or come back; -1s: not at all
  retentionBytes: 256MiB            # and how many bytes of them at most, two for each byte of a message; without a state directory 16 MiB
  names: 20000                      # of components that something is kept for; default: twice limits.connections. routectl clear --origin peer:NAME/ forgets one
  topics: 100000                    # subscriptions and methods of one peer, and a quarter of those of all; a name counts once more for every 64 bytes
  httpSubscribe: false              # anybody may say by HTTP what a component subscribes to and exposes
  peers:                            # routers that this one connects to, again and again
    - url: "ws://b.example:8338"    # or wss, tcp, tls
      as: east-1                    # the name that is said there, and of the link at both ends (peer:east-1); default: this router's
      failovers: ["ws://c.example:8338"]   # tried in turn while the first is away
      keyFile: ""                   # private key that proves the name, PEM, relative to this file
      secretFile: ""                # or a secret: its first line
      ca: ""                        # of wss and tls: who signs the peer's certificate; default: the system's authorities
events:                             # components of the event router: WebSocket at /router/manager of http
  window: 30s                       # how long events are kept for replay; also in the environment: FINGERPOST_EVENTS_WINDOW, or EDRI_CACHE_TIMEOUT; with links at least 10s
  windowBytes: 256MiB               # and how many bytes of them at most
  soft: 800                         # events that wait for a component from which it is slow
  hard: 5000                        # at which it is disconnected; it comes back, and misses nothing within the window
  stall: 5s                         # a send that takes longer is shown
  healthEvery: 10s                  # between health checks
  healthLimit: 3                    # a component is in ERROR after one more without an answer, in WARNING after half as many
  infoEvery: 1m                     # between log lines that count what is kept
  topology: true                    # default: unless ENVIRONMENT is production
  tokens: ""                        # file of those who may come: [{token: …, name: …, names: [Mail], subscribe: ["event:*"], send: [], shareable: [], link: false}]; default: this machine
  restart:                          # what is run when a component is lost that said restart: router
    - name: Mail
      command: [/usr/bin/mail-component, --quiet]
  links:                            # other routers, with which events of shareable types are exchanged
    - {url: "ws://127.0.0.1:8899/router/link", tokenFile: ""}
components:                         # components over gRPC streams, and HTTP requests that become their events
  file: ""                          # components.yaml: deployments, environments, releases, tokens; read again on SIGHUP; default: there is no broker
  grpc: ""                          # HOST:PORT where components connect, 127.0.0.1:6060; default: nowhere
  tls: {cert: "", key: "", clientCA: ""}   # of grpc; with clientCA a component may show a certificate of its account (app-name-hash7)
  genesis: ""                       # HOST:PORT where requests come in, 127.0.0.1:8081; default: nowhere
  genesisTLS: {cert: "", key: "", clientCA: ""}
  ttl: 60s                          # of a request
  expiredStatus: 503                # of one that is not answered by then
  maxEvent: 5MiB                    # of an event's content; a larger one is answered 413
  queue: 1000                       # events that wait for one replica; the next goes to another
  subjects: jetstream               # of NATS: evt.js., whose events are kept until a replica has them; current: evt.cmp., as brokers have it today; current-D3: those of v0.6 and v0.7
  jwks: {file: "", namespace: "", audience: ""}   # keys that sign the tokens of components (RSA, EC, Ed25519), and what a token has to name; default: as tokenReview, else any; a text alone is the file
  tokenReview: {url: "", ca: "", tokenFile: "", namespace: "", audience: ""}   # a Kubernetes API that judges tokens: its URL, or in-cluster; whose accounts components have, any where that is empty; the audience of their tokens, by default that of jwks, else the API server's
nats:                               # between brokers of components; a text alone is its url
  url: embedded                     # a server in this process; nats://HOST:PORT,…: that of others; off
  listen: ""                        # of the server in this process: HOST:PORT where others connect; default: it is for this router alone
  cluster: ""                       # HOST:PORT where the servers of other routers connect: together they are one, which three can be without any one of them
  routes: []                        # nats://HOST:PORT of the cluster of each of them; this router's own may be among them
  serverName: ""                    # by which the cluster knows this router; default: from the node id, without state from the cluster address
  replicas: 0                       # servers that keep each stream and bucket; default: 3 in a cluster of three routers or more, else 1
  user: ""                          # of the connection; of a server in this process: what it asks for
  passwordFile: ""                  # its first line
  passwordEnv: ""                   # or a variable of the environment
  tokenFile: ""                     # instead of a user; the cluster port asks for it too
  tokenEnv: ""
  credentials: ""                   # file of a JWT and its seed, with the server of others
  nkey: ""                          # file of a seed
  tls: {ca: "", cert: "", key: ""}  # with ca alone the server is judged; a server in this process needs cert and key, and with ca asks for certificates
tables: [tables/default.yaml]       # relative to this file; loaded again when they change
hops:                               # how peers are dialled that rows name; the others: without a login
  - url: "amqps://broker.example"
    user: ""                        # with passwordFile: logs in by SCRAM, or by PLAIN under TLS
    passwordFile: ""                # its first line
    ca: ""                          # who signs the peer's certificate; default: the system's authorities
    cert: ""                        # our certificate; without a user it is the login (EXTERNAL)
    key: ""
    sasl: []                        # the mechanisms to use; default: the best that the peer has
    failover: ["amqps://b2.example"]   # dialled in this order while the peer is away
    virtualHost: ""                 # the hostname of the open frame, verbatim (RabbitMQ: "vhost:NAME"); default: the host of url
    serverName: ""                  # the name that TLS asks for and checks in the certificate; default: the host dialled
    idleTimeout: 60s                # the peer is asked for heartbeats at this interval, and counts as away after twice as long a silence
    streaming: true                 # false: a message of more than 1 MiB is sent only when all of it has arrived; it waits in the spool
    insecureSkipVerify: false       # takes any certificate
    allowInsecurePlain: false       # PLAIN without TLS beyond loopback
tableCredentials: false             # users and passwords in the addresses of rows are used
trustLoopback: true                 # false: clients from loopback get no rights without a login; set it behind a proxy that sends no Forwarded header or the like
anonymousRole: none                 # what ANONYMOUS clients that are not local may do at $management: none, viewer, operator, admin
shutdownGrace: 10s                  # on SIGTERM, for what is in flight
limits:
  memory: 0                         # for the messages of all protocols, such as 256MiB; 0: 60 % of the cgroup's or the machine's memory
  maxFrame: 64KiB
  maxMessage: 0                     # bytes; 0: no limit, a message of more than 1 MiB is sent on while it comes in
  linkCredit: 1000                  # messages a sender may have in flight on a link; fewer where they are large
  softQueue: 800                    # messages that wait for one hop, from which its senders get no more credit
  softQueueBytes: 16MiB
  hardQueue: 5000                   # more of what nothing holds back (taps, pre-settled beside quicker hops) are dropped, and counted
  hardQueueBytes: 64MiB
  spool: 4GiB                       # files in $TMPDIR for large messages that would hold up other links of their session; 0: none
  connections: 10000                # of clients; one more is told so and closed
  connectionsPerHost: 0             # of one address; 0: no limit of its own
  sessions: 1024                    # of a connection
  links: 65536                      # of a connection
  deliveryTimeout: 30s              # for a message that cannot be sent on
  routeWait: 30s                    # for a message that has no route, on a link with a target; default: deliveryTimeout; 0s: no wait
