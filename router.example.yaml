# An example for "router --config FILE" that shows every key. All sections are optional, and
# docs/reference/configuration.md explains each key. Numbers, durations, sizes and booleans are shown at
# their defaults; names, addresses and list entries are examples. File names are relative to
# this file.

name: east-1                      # the router's name in logs and status pages
state: ""                         # persists the table and its history; default: fingerpost-state/PORT; or off
tables: [tables/default.yaml]     # table files; loaded again when they change
users: ""                         # the users file that "routectl user add" writes
anonymousRole: none               # management role of anonymous clients that are not local
trustLoopback: true               # loopback clients are admins; set false behind a TCP proxy
tableCredentials: false           # use logins that are written in the addresses of routes
deadLetter: ""                    # the name that failed messages are sent to, such as DLQ
fanOut: strict                    # lenient: a fan-out skips a required name that has no receiver
shutdownGrace: 10s                # time for messages in flight to settle after SIGTERM
shutdownSpread: 0s                # time over which the clients of brokers are closed
log: {level: info, format: text}  # debug, info, warn or error; text or json

# Logins with a JWT, whose scopes give the rights.
oauth:
  issuer: ""                      # the iss of the tokens, such as https://login.example/realms/main
  audience: ""                    # their aud, such as fingerpost
  jwks: ""                        # a file or URL; default: from the issuer's discovery document
  claims: []                      # that hold the scopes, such as [scp, roles]; default: [scope]
  refresh:                        # how often the keys are read; default: 20s

# Whether the receivers of an address compete or each get a copy. The first match decides.
addresses:
  - pattern: "anycast/*"
    distribution: share           # or copy

# The ports on which AMQP and Rembus clients connect.
listeners:
  - url: "amqp://127.0.0.1:5672"
    tls: {cert: "", key: "", clientCA: "", requireCert: false}   # PEM files, for the schemes with TLS
    proxyProtocol: {from: null}   # load balancers that send a PROXY header, such as [10.0.0.0/24]
    sasl: []                      # login mechanisms; with users, oauth or clientCA, ANONYMOUS only if it is named
    allowInsecurePlain: false     # offer PLAIN without TLS to clients that are not local
    direct: false                 # dial an address that is an AMQP URL and matches no route
    shared: false                 # receivers on one name compete instead of each getting a copy
    streaming: true               # forward very large messages while they are still arriving
    routeWait:                    # wait for a route; default: limits.routeWait, and no limit for a shovel
    rejectFailures: null          # true: no sender is told released or modified; false: all are
    routeBy: ""                   # to: a message's to decides in place of its link's target
    idleTimeout:                  # heartbeat interval; any value turns the early close off; a home has its own
    home: ""                      # a link route that takes all unclaimed links; routectl needs a listener without one
    otherProtocols: ""            # home relays AMQP 0-9-1, Core, OpenWire, STOMP and MQTT to the home
    send: []                      # message routes that clients whom the home broker logs in may use
  # - url: "amqps://0.0.0.0:5671"
  #   tls: {cert: tls.crt, key: tls.key, clientCA: ca.crt}
  #   sasl: [EXTERNAL, SCRAM-SHA-256, PLAIN]
  # - url: "ws://127.0.0.1:5673"          # AMQP over WebSocket; also wss
  # - url: "rembus+ws://127.0.0.1:8338"   # Rembus; also rembus+wss, rembus+tcp, rembus+tls

# The console, /healthz, /readyz, /metrics, /amqp, the relay, events and the Rembus gateway.
http:
  listen: "127.0.0.1:8080"        # off if left out
  tls: {cert: "", key: "", clientCA: "", requireCert: false}
  proxyProtocol: {from: null}
  sasl: []                        # for /amqp; without ANONYMOUS the console needs a login too
  allowInsecurePlain: false
  streaming: true
  rejectFailures: null
  routeBy: ""
  metrics: open                   # or login
  profiles: false                 # true: admins get Go's profiles at /debug/pprof/
  hosts: []                       # Host names to accept on loopback, such as router.example
  origins: []                     # web origins to accept, such as https://app.example

# How to connect to the brokers and routers that routes name. Others are dialled without a login.
hops:
  - url: "amqps://broker.example"
    dial: ""                      # the URL that is really dialled, such as "wss://broker.example/ws"
    proxy: ""                     # an HTTP proxy: "http://USER@proxy.example:3128"
    proxyPassword:                # a secret is {env: NAME} or {file: PATH}
    user: ""
    password:                     # a secret
    passwordFile: ""              # short for password: {file: PATH}
    oauth:                        # in place of a password: tokens that the router fetches and renews
      tokenURL: ""
      clientID: ""
      clientSecret:               # a secret
      clientSecretFile: ""
      scopes: []
      parameters: {}              # further fields of the token request, such as audience
      ca: ""                      # verifies the issuer's certificate; default: the system's CAs
      keepConnections: false      # true if the broker checks a token only at the login
    login: ""                     # client: passed links log in with their client's credentials
    send:                         # limits the links that the hop itself attaches: ["team-a/*"], or [] for replies only
    receive:                      # likewise; default: plain names, topic: and event:
    ca: ""                        # verifies the hop's certificate; default: the system's CAs
    cert: ""                      # a client certificate; without a user it is the login
    key: ""
    sasl: []                      # default: the strongest mechanism that the hop offers
    failover: ["amqps://b2.example"]   # dialled in order while the hop is unreachable
    spread: false                 # true: new connections take the addresses in turn
    virtualHost: ""               # for RabbitMQ: "vhost:NAME"
    forceVirtualHost: false       # with login: client, it also replaces a client's own virtual host
    proxyProtocol: false          # begin each connection with a PROXY header that has the client's address
    serverName: ""                # the name that TLS verifies; default: the dialled host
    idleTimeout:                  # heartbeat interval; any value turns the early close off
    streaming: true
    insecureSkipVerify: false
    allowInsecurePlain: false

# Makes the router a site of a hub. The login and TLS come from the hub's entry in hops.
join:
  url: ""                         # the hub, such as "amqps://hub.example"
  names: []                       # what the site shares with it, such as [NEWS, "orders/*"]

sources:                          # queues that the router pulls from; the login comes from hops
  - name: in
    url: "amqps://broker.example//queues/in"
    to: COLOSSUS                  # default: each message's own to
    selector: ""                  # a JMS selector for the broker to apply
    capabilities: []              # of the link's source; for a topic at Artemis: [topic]
    member: ""                    # in a cluster, the router that runs it; default: the members choose one
    prefetch: 0                   # the most unsettled messages; 0 is what the receivers can take
    detachWhenIdle: false         # leave the queue to other consumers while there is no receiver
    carry: false                  # take the messages to the broker that to has moved to

limits:
  memory: 0                       # for all messages, such as 256MiB; 0 is 60 % of the memory
  maxFrame: 64KiB
  maxMessage: 0                   # 0 is no limit
  linkCredit: 1000                # messages in flight on one sending link
  softQueue: 800                  # queue length of a hop at which its senders get no more credit
  softQueueBytes: 16MiB
  hardQueue: 5000                 # queue length at which taps and pre-settled copies are dropped
  hardQueueBytes: 64MiB
  spool: 4GiB                     # temporary files for large messages; 0 turns them off
  connections: 10000
  connectionsPerHost: 0           # 0 is no limit
  sessions: 1024                  # per connection
  links: 65536                    # per connection
  deliveryTimeout: 30s            # how long a message waits for a hop that does not work
  routeWait: 30s                  # how long it may wait for a route; default: deliveryTimeout

# The Thuum relay: see docs/protocols/relay.md.
relay:
  keys: ""                        # the file of access keys; without it the relay is off
  busy: 30s                       # how long an op may wait for the receiving connection
  maxData: 1MiB                   # per op
  maxMessage: 16MiB               # per WebSocket message

# The Rembus mesh: see docs/protocols/mesh.md. Its ports are the listeners with a rembus+ scheme.
mesh:
  eid: auto                       # marks the commands that this router has seen
  policy: first_up                # or round_robin, less_busy
  admins: [boss]                  # components that may give privileged commands
  tenants: {}                     # the registration PIN of each tenant
  keys: ""                        # public keys and secrets; default: mesh/keys in state
  server: false                   # true: forward nothing between Rembus peers
  authenticated: null             # every connection must prove its name; default: true with users or oauth
  overwrite: false                # true: a second connection of a name replaces the first
  reactive: asked                 # always: deliver without waiting for the command "reactive"
  allowShutdown: false            # true: the command "shutdown" stops the whole router
  ackTimeout: 2s
  sendRetries: 10                 # -1 is never
  requestTimeout: 20s
  maxMessage: 16MiB
  retention: 24h                  # how long publishes are retained for replay; -1s turns it off
  retentionBytes: 256MiB
  names: 20000                    # component names to remember; default: twice limits.connections
  topics: 100000                  # subscriptions and methods per peer
  httpSubscribe: false            # true: anybody may change subscriptions over HTTP
  peers:                          # other routers to connect to
    - url: "ws://b.example:8338"
      as: east-1                  # the name to connect under; default: this router's
      failovers: ["ws://c.example:8338"]
      keyFile: ""                 # a private key that proves the name
      secret:                     # or a shared secret
      secretFile: ""
      ca: ""

# The EDRI event router: see docs/protocols/edri.md.
events:
  window: 30s                     # how long events are retained for replay
  windowBytes: 256MiB
  mailbox: 1h                     # and for an absent application with a fixed name
  soft: 800                       # queue length at which a component is reported as slow
  hard: 5000                      # queue length at which it is disconnected
  stall: 5s                       # a write that takes longer is shown as stalled
  healthEvery: 10s
  healthLimit: 3                  # health checks that a component may miss
  infoEvery: 1m                   # interval of the log line that counts retained events
  topology: true                  # serve /topology; default: unless ENVIRONMENT is production
  tokens: ""                      # the file of bearer tokens; without it only local clients connect
  restart:                        # commands that restart lost components
    - name: Mail
      command: [/usr/bin/mail-component, --quiet]
  links:                          # other routers to exchange events with
    - {url: "ws://127.0.0.1:8899/router/link", token: null, tokenFile: ""}

# The KubeFox component broker: see docs/protocols/components.md.
components:
  file: ""                        # components.yaml; without it the broker is off
  grpc: ""                        # where components connect, such as 127.0.0.1:6060
  tls: {cert: "", key: "", clientCA: "", requireCert: false}
  genesis: ""                     # where HTTP requests come in, such as 127.0.0.1:8081
  genesisTLS: {cert: "", key: "", clientCA: "", requireCert: false}
  ttl: 1m                         # how long a request may wait for its response
  expiredStatus: 503              # the HTTP status after that
  maxEvent: 5MiB
  queue: 1000                     # events that may wait for one replica
  subjects: jetstream             # or current, current-D3: to share NATS with KubeFox's broker
  jwks: {file: "", namespace: "", audience: ""}   # logins by JWT
  tokenReview: {url: "", ca: "", token: null, tokenFile: "", namespace: "", audience: ""}   # by Kubernetes

# Routers with one table and one address space.
cluster:
  name: ""                        # the same at every member; empty is no cluster
  advertise: ""                   # amqp://HOST:PORT where the other members reach this router
  forgetAfter: 30s                # how long the routes to a silent member's receivers stay
  preferLocal: false              # among equally busy consumers, one at the sender's member comes first

# The NATS of a cluster, and between the component brokers of several routers.
nats:
  url: embedded                   # or nats://HOST:PORT, or off
  listen: ""                      # HOST:PORT where other routers connect to the embedded server
  cluster: ""                     # HOST:PORT where their embedded servers join it
  routes: []                      # their cluster addresses, as nats://HOST:PORT
  serverName: ""
  replicas: 0                     # 0 is 3 in a cluster of three or more, else 1
  user: ""                        # give one login: user, token, credentials or nkey
  password:                       # a secret
  passwordFile: ""
  passwordEnv: ""
  token:                          # a secret
  tokenFile: ""
  tokenEnv: ""
  credentials: ""
  nkey: ""
  tls: {ca: "", cert: "", key: ""}
