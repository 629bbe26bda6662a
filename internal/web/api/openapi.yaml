# This file is served as /api/v1/openapi.json. A test holds it to endpoints.go and to real responses.
openapi: 3.0.3
info:
  title: Fingerpost
  version: "1"
  description: >-
    The management operations of a Fingerpost router. The table's revision is the ETag, and If-Match makes a change
    conditional on it. A write needs a JSON or table content type. x-role is the role that an operation needs.
security: [{}, {basic: []}, {bearer: []}]
paths:
  /api/v1/openapi.json:
    get:
      summary: This description
      x-role: none
      responses: {"200": {description: An OpenAPI document., content: {application/json: {schema: {type: object}}}}}
  /api/v1/session:
    get:
      summary: Show who the caller is
      x-role: none
      responses: &session
        "200": {description: The caller., content: {application/json: {schema: {$ref: "#/components/schemas/Session"}}}}
        default: &error {$ref: "#/components/responses/Error"}
    post:
      summary: Log in, and get a session cookie
      description: A token is sent as the password, or as a Bearer token without a body. Its session ends when it expires.
      x-role: none
      requestBody:
        content:
          application/json:
            schema: {type: object, required: [password], properties: {user: &text {type: string}, password: *text}}
      responses: *session
    delete:
      summary: Log out
      x-role: none
      responses: {"204": {description: The session has ended.}, default: *error}
  /api/v1/rights:
    get:
      summary: Show which of some patterns the caller may edit, and to which it may send
      x-role: operator
      parameters: [{name: patterns, in: query, required: true, schema: {type: string}, description: A JSON list of at most 1000 patterns.}]
      responses:
        "200":
          description: The patterns that the caller's lists allow.
          content: {application/json: {schema: {type: object, properties: {edit: {type: array, items: {type: string}}, send: {type: array, items: {type: string}}}}}}
        default: *error
  /api/v1/status:
    get:
      summary: Show the router's counters and memory
      x-role: viewer
      responses:
        "200": {description: The router., content: {application/json: {schema: {$ref: "#/components/schemas/Status"}}}}
        default: *error
  /api/v1/samples:
    get:
      summary: List the router's main counters over the last hour
      x-role: viewer
      parameters:
        - {name: since, in: query, schema: {type: string, format: date-time}, description: Only the samples after this time.}
      responses:
        "200":
          description: A sample for every 5 seconds, the oldest first, and then one of the present.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Sample"}}}}
        default: *error
  /api/v1/problems:
    get:
      summary: List what is wrong now, in a cluster at any member
      x-role: viewer
      parameters:
        - &local {name: local, in: query, schema: {type: boolean}, description: "In a cluster, answer for this member alone, and ask no other."}
      responses:
        "200":
          description: Errors, then warnings; at most 20 of each type.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Problem"}}}}
        default: *error
  /api/v1/ended-problems:
    get:
      summary: List the problems that have ended, in a cluster at any member
      x-role: viewer
      parameters:
        - *local
        - {name: since, in: query, schema: {type: string}, description: "How far to look back, such as 12h. By default, as far as the routers remember."}
      responses:
        "200":
          description: One problem for each cause, as it was last described. The one that began last comes first.
          content:
            application/json:
              schema:
                type: object
                required: [problems, gaps]
                properties:
                  problems: {type: array, items: {$ref: "#/components/schemas/Problem"}}
                  gaps: {type: array, items: {type: string}, description: A sentence for each router whose record does not cover the period.}
        default: *error
  /api/v1/routes:
    get:
      summary: List routes
      x-role: viewer
      parameters:
        - &search {name: search, in: query, schema: *text, description: "Text that an entry must contain, in any letter case."}
        - &offset {name: offset, in: query, schema: &count {type: integer, minimum: 0}}
        - &limit {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - {name: pattern, in: query, schema: *text, description: Only the routes with exactly this pattern.}
        - {name: origin, in: query, schema: *text, description: "Only this origin and those below it: file includes file:NAME."}
        - {name: space, in: query, schema: *text, description: "Only this name space: a scheme such as topic, or plain."}
        - {name: sort, in: query, schema: {type: string, enum: [rate, failures]}, description: "Begin with the busiest routes, or with those that have failed within the hour. The others follow in table order, which is the default."}
        - {name: receiveRate, in: query, schema: &flag {type: boolean}, description: "Give each link route its receiveRate. Such a listing cannot be loaded as a table file."}
        - *local
      responses:
        "200":
          description: One page of routes, with their counters.
          headers: &paging
            X-Total-Count: {schema: *count, description: The entries of all pages.}
            Link: {schema: *text, description: 'The next page, as rel="next", if there is one.'}
          content: {application/json: {schema: &routes {type: array, items: &route {$ref: "#/components/schemas/Route"}}}}
        default: *error
    post:
      summary: Add a route, or a list of routes as one change
      x-role: operator
      parameters:
        - &dryRun {name: dryRun, in: query, schema: *flag, description: "Say what would change, and change nothing."}
        - &ifMatch {name: If-Match, in: header, schema: *text, description: The ETag that the table must have.}
      requestBody: &routeBody {required: true, content: {application/json: {schema: {oneOf: [*route, *routes]}}}}
      responses:
        "200": &change {$ref: "#/components/responses/Change"}
        "201": *change
        "412": *error
        default: *error
    patch:
      summary: Set columns of a route, or of a list of routes; null resets a column
      x-role: operator
      parameters: [*dryRun, *ifMatch]
      requestBody: *routeBody
      responses: &changed {"200": *change, "412": *error, default: *error}
    delete:
      summary: Delete a route or, without an address, all routes of a pattern
      description: The route may also be sent as a JSON body.
      x-role: operator
      parameters:
        - {name: pattern, in: query, schema: *text}
        - {name: address, in: query, schema: *text}
        - {name: origin, in: query, schema: *text, description: The origin of a learned route.}
        - {name: mode, in: query, schema: *text, description: "The route's mode, if a standby route shares its address."}
        - *dryRun
        - *ifMatch
      responses: *changed
  /api/v1/names:
    get:
      summary: List the patterns of the table, each with its first routes
      x-role: viewer
      parameters:
        - {name: search, in: query, schema: *text, description: "Text that the pattern must contain, in any letter case. * stands for any text. Backslashes do not count."}
        - *offset
        - *limit
        - {name: sort, in: query, schema: {type: string, enum: [rate, failures]}, description: As for routes.}
        - *local
      responses:
        "200":
          description: One page of patterns, without the router's own, such as reply addresses.
          headers: *paging
          content:
            application/json:
              schema:
                type: array
                items:
                  type: object
                  required: [pattern, rate, routes]
                  properties:
                    pattern: *text
                    rate: {type: number, description: Messages per second. A message with several copies counts once.}
                    routes: *routes
                    hasMore: {type: boolean, description: It has more than these 20 routes.}
        default: *error
  /api/v1/picture:
    get:
      summary: What the console draws
      x-role: viewer
      parameters:
        - {name: name, in: query, schema: *text, description: "Include the routes and links of this name, however many others there are."}
        - {name: pattern, in: query, schema: *text, description: Include the routes of this pattern.}
      responses:
        "200":
          description: The keys of /topology, for all members of a cluster. Further keys serve the console, and may change.
          content: {application/json: {schema: {type: object}}}
        default: *error
  /api/v1/apply:
    post:
      summary: Run several commands as one change
      x-role: operator
      parameters: [*dryRun, *ifMatch]
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [ops], properties: {ops: {type: array, items: {$ref: "#/components/schemas/Command"}}}}
      responses: *changed
  /api/v1/explain:
    get:
      summary: Explain where a message would go
      x-role: viewer
      parameters:
        - {name: address, in: query, required: true, schema: *text}
        - {name: target, in: query, schema: *text, description: The target of the message's link.}
        - {name: properties, in: query, schema: *text, description: The message's properties as a JSON object.}
        - {name: cluster, in: query, schema: *flag, description: "In a cluster, give each match its figures at all members."}
      responses:
        "200": {description: As routectl explain -o json., content: {application/json: {schema: {$ref: "#/components/schemas/Explanation"}}}}
        default: *error
  /api/v1/table:
    get:
      summary: Export the table
      x-role: viewer
      parameters:
        - {name: format, in: query, schema: {type: string, enum: [arrow, yaml, json]}, description: "The default follows Accept, or else is arrow."}
      responses:
        "200":
          description: A table file.
          headers: {X-Omitted: {schema: *text, description: "A percent-encoded sentence for each kind of thing that the file lacks, such as sources."}}
          content: &table
            text/vnd.fingerpost.routes: {schema: *text}
            application/yaml: {schema: *text}
            application/json: {schema: {type: object, required: [routes], properties: {match: *text, routes: *routes}}}
        default: *error
    put:
      summary: Load a table file
      x-role: operator
      parameters:
        - {name: mode, in: query, schema: {type: string, enum: [replace, merge], default: replace}}
        - {name: source, in: query, schema: *text, description: "The file's name, for the history."}
        - {name: strict, in: query, schema: *flag, description: "Refuse the file if one of its expect tests fails. Otherwise each failure is a warning."}
        - &force {name: force, in: query, schema: *flag, description: "Go on even if that undoes a move or a retirement."}
        - *dryRun
        - *ifMatch
      requestBody: {required: true, content: {<<: *table, text/csv: {schema: *text}}}
      responses: *changed
  /api/v1/history:
    get:
      summary: List changes, newest first
      x-role: viewer
      parameters:
        - {name: before, in: query, schema: *count, description: Only revisions below this one.}
        - {name: pattern, in: query, schema: *text, description: "Only the recent changes of this pattern's routes, at most 20. Not with before."}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 10000, default: 100}}
        - {name: summaries, in: query, schema: *flag, description: "Give the first 50 small and recent changes their summaries. With pattern, each change has them."}
      responses:
        "200":
          description: As routectl history -o json.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Revision"}}}}
        default: *error
  /api/v1/diff:
    get:
      summary: Compare two revisions
      x-role: viewer
      parameters:
        - {name: from, in: query, required: true, schema: *count}
        - {name: to, in: query, schema: *count, description: The default is the current revision.}
        - *limit
      responses:
        "200":
          description: The first differences, and their total.
          content:
            application/json:
              schema:
                type: object
                required: [from, to, rows, total]
                properties:
                  from: *count
                  to: *count
                  total: *count
                  rows: &differences {type: array, items: {$ref: "#/components/schemas/Difference"}}
                  match: &texts {type: array, items: *text}
                  objects: &objects {type: array, items: {type: object, properties: {name: *text, change: *text}}}
        default: *error
  /api/v1/rollback:
    post:
      summary: Restore an earlier revision, as a new change
      x-role: operator
      parameters:
        - {name: revision, in: query, schema: *count, description: Instead of the member of the body.}
        - *force
        - *dryRun
        - *ifMatch
      requestBody: {content: {application/json: {schema: {type: object, properties: {revision: *count, force: *flag}}}}}
      responses: *changed
  /api/v1/undo:
    post:
      summary: Take back the last change of one pattern, as a new change
      x-role: operator
      parameters:
        - {name: pattern, in: query, schema: *text, description: Instead of the member of the body.}
        - {name: revision, in: query, schema: *count, description: "Refuse unless this is the pattern's last change."}
        - *dryRun
        - *ifMatch
      requestBody: {content: {application/json: {schema: {type: object, properties: {pattern: *text, revision: *count}}}}}
      responses: *changed
  /api/v1/changes:
    get:
      summary: Follow the changes of the table
      x-role: viewer
      parameters:
        - {name: snapshot, in: query, schema: *flag, description: Send the whole table first.}
      responses:
        "200":
          description: >-
            Server-sent events, each with a JSON object: start, then change. A client that falls behind gets missed,
            then the table as snapshot events.
          content: &events {text/event-stream: {schema: *text}}
        default: *error
  /api/v1/messages:
    post:
      summary: Send a test message, and wait up to 10 s for its outcome
      x-role: operator
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [address], properties: {address: *text, subject: *text, body: *text, properties: {type: object}}}
      responses:
        "200":
          description: The outcome.
          content:
            application/json:
              schema:
                type: object
                required: [outcome, messageId, ms]
                properties:
                  outcome: {type: string, enum: [accepted, rejected, released, modified, unknown]}
                  condition: *text
                  description: *text
                  messageId: *text
                  warnings: *texts
                  ms: {type: number}
        default: *error
  /api/v1/trace:
    get:
      summary: Follow the messages whose address matches a pattern
      x-role: operator
      parameters:
        - {name: pattern, in: query, required: true, schema: *text}
        - {name: failures, in: query, schema: *flag, description: "Only messages that were not accepted, or that have such a copy."}
        - {name: id, in: query, schema: *text, description: Only messages with this message id.}
      responses:
        "200":
          description: >-
            Server-sent events: start, then up to four trace events a second. Each has messages, up to 100 records as
            routectl trace -o json prints them, and skipped, the number that were left out.

            A record has the time of the message's arrival; its sender (a container id, "source NAME", "event:NAME" or an
            adapter), user and remote address; the address that it was routed by, and its own to if that differs; id; preSettled;
            the routes that matched; and its copies, each with the last hop, outcome, error, ms, optional, retries and
            deadLetter. Its outcome is the sender's, or dropped for a pre-settled message that failed, or held if a source or
            the outbox will try again. It also has error; ms, from the arrival to the outcome; deadLetter (name, reason,
            accepted), if it failed before it had copies; and omitted, the number of routes and copies that are left out.
            Members that would be empty or false are absent, except for routes and copies.
          content: *events
        default: *error
  /api/v1/hops:
    get: &list
      summary: List the hops that the router dials
      x-role: viewer
      parameters: [*search, *offset, *limit]
      responses:
        "200":
          description: One page of entities, with the attributes that they have at $management.
          headers: *paging
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Entity"}}}}
        default: *error
  /api/v1/hops/drain:
    post: &drain
      summary: Send no new copies to a hop, or to the receivers of route:NAME
      x-role: operator
      parameters:
        - {name: hop, in: query, schema: *text, description: Instead of the member of the body.}
        - *dryRun
      requestBody: {content: {application/json: {schema: {type: object, properties: {hop: *text}}}}}
      responses: &operated
        "200": {description: The result of the operation., content: {application/json: {schema: {type: object}}}}
        default: *error
  /api/v1/hops/undrain:
    post: {<<: *drain, summary: End the drain of a hop}
  /api/v1/sources:
    get: {<<: *list, summary: List the sources}
    post:
      summary: Add a source
      x-role: operator
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [name, url]
              properties:
                name: *text
                url: *text
                to: *text
                selector: *text
                capabilities: *texts
                member: *text
                prefetch: {type: integer, minimum: 0}
                detachWhenIdle: {type: boolean}
                carry: {type: boolean}
                command: {type: string, description: What the history shows in place of source add.}
      responses: *operated
  /api/v1/sources/{name}:
    delete:
      summary: Delete a source
      x-role: operator
      parameters: &named [{name: name, in: path, required: true, schema: *text}]
      responses: *operated
  /api/v1/sources/{name}/resume:
    post:
      summary: Resume a paused source
      x-role: operator
      parameters: *named
      requestBody: {content: {application/json: {schema: {type: object}}}}
      responses: *operated
  /api/v1/connections:
    get: {<<: *list, summary: List the connections of all protocols, description: "passedTo has the brokers to which a client is connected through the router, separated by spaces."}
  /api/v1/connections/{name}:
    delete:
      summary: Close a connection
      x-role: admin
      parameters: *named
      responses: {"204": {description: The connection is closed.}, default: *error}
  /api/v1/links:
    get: {<<: *list, summary: List the AMQP links, description: "A passed link also has state, hop, virtualHost, remote, movingTo, reason and standby, which is ready or the reason why not if a standby route matches."}
  /api/v1/survey:
    get:
      summary: List the addresses that passed links have used, at all members of a cluster
      x-role: viewer
      parameters:
        - {name: pattern, in: query, schema: *text, description: Only the addresses that this route pattern matches.}
        - {name: backlog, in: query, schema: *flag, description: Also ask the brokers for backlogs. That takes up to 5 s.}
      responses:
        "200": {description: As routectl survey -o json., content: {application/json: {schema: {$ref: "#/components/schemas/Survey"}}}}
        default: *error
  /api/v1/addresses:
    get:
      summary: Show one page of the survey as the console draws it, with the moves that are under way
      description: The brokers are asked for the backlogs of the page's moving addresses, and of the one in address. That takes up to 5 s.
      x-role: viewer
      parameters:
        - *search
        - *offset
        - *limit
        - {name: address, in: query, schema: *text, description: "Only this address, and then those that share its transactions."}
        - {name: hop, in: query, schema: *text, description: "Only the addresses that were used at this hop, or move to it."}
        - {name: step, in: query, schema: *text, description: Only the addresses at this step of a move.}
        - {name: backlog, in: query, schema: *flag, description: Ask the brokers for the backlogs of all addresses of the page.}
      responses:
        "200": {description: The sums cover all addresses., headers: *paging, content: {application/json: {schema: {$ref: "#/components/schemas/AddressMap"}}}}
        default: *error
  /api/v1/peers:
    get: {<<: *list, summary: "List linked routers, sites and the components of the mesh"}
  /api/v1/peers/{name}/forget:
    post:
      summary: Discard the messages that wait for an unreachable router, or forget a lost site
      x-role: operator
      parameters: *named
      requestBody: {content: {application/json: {schema: {type: object}}}}
      responses: *operated
  /api/v1/unrouted:
    get: {<<: *list, summary: "List the addresses whose messages went nowhere, latest first"}
  /api/v1/cluster:
    get: {<<: *list, summary: List the members of the cluster; a single router lists none}
components:
  securitySchemes:
    basic: {type: http, scheme: basic}
    bearer: {type: http, scheme: bearer, bearerFormat: JWT}
  responses:
    Error:
      description: The request was refused. undoesMove is set if force would override that.
      content: {application/json: {schema: {type: object, required: [error], properties: {error: *text, undoesMove: *flag}}}}
    Change:
      description: What the change did, or would do.
      headers: {ETag: {schema: *text, description: The revision after the change.}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Change"}}}
  schemas:
    Route:
      description: As routectl list -o json. Counters are ignored in requests.
      type: object
      required: [pattern, address]
      properties:
        pattern: *text
        address: *text
        pick: {type: string, enum: [all, any, first]}
        balance: *text
        weight: *count
        hash-key: *text
        order: {type: integer}
        fallback: *flag
        optional: *flag
        when: *text
        selector: *text
        timeout: {type: string, description: "A duration such as 5s. A number is taken as milliseconds, with a warning."}
        retry: *count
        dead-letter: *text
        dynamic-host: *flag
        encode: {type: string, enum: [none, percent], description: How captured text is written into the address.}
        mode: {type: string, enum: [message, link, link-senders, link-standby], description: "Whether the route forwards messages, passes links, passes only the links of senders, or has passed links stand by at its hop."}
        capabilities: *text
        durability: *text
        origin: *text
        note: *text
        name: *text
        matched: *count
        copied: *count
        delivered: *count
        released: *count
        dropped: *count
        lastUsed: &time {type: string, format: date-time}
        outcomes: {type: object, description: Its copies by outcome., properties: {accepted: *count, rejected: *count, released: *count, modified: *count}}
        rate: {type: number, description: Messages per second that took the route in the last 5 to 10 seconds.}
        receiveRate: {type: number, description: "The part of a link route's rate that brokers have sent to receivers. It is listed on request, unless it is 0."}
        failureRate: {type: number, description: Copies per second that were not accepted.}
        failing: {type: boolean, description: Most of its recent copies were refused.}
        lastError: *text
        lastErrorAt: *time
        role: &role {type: string, description: "copy, a share such as 95%, active, standby, fallback, optional, via hub or down."}
        share: &share {type: number, description: "The part of its group's messages that the route gets now, from 0 to 1."}
        downReason: &downReason {type: string, enum: [drained, unreachable, not taking messages, no receiver, its site is lost, unusable address]}
        failedShare: &failedShare {type: number, description: "The part of its recent copies that were not accepted, from 0 to 1."}
        outlier: &outlier {type: boolean, description: It fails far more than the other routes of its group.}
        outcomeMillis: &outcomeMillis {type: number, description: "The mean time that its dialled hop has lately taken to give an outcome, sampled."}
        caused: &caused
          type: object
          description: "The copies that a configured route has caused at this router, also behind a name that it leads to."
          properties: {made: *count, accepted: *count, failed: *count, released: *count, preSettled: *count}
        cluster: &clusterFigures
          type: object
          description: "In a cluster, the route's figures at all members. The other members' part may be 4 s old."
          required: [rate, failedShare, outlier]
          properties:
            rate: {type: number}
            failedShare: *failedShare
            outlier: *outlier
            receiveRate: {type: number}
            failureRate: {type: number}
            failing: {type: boolean, description: It is failing at some member.}
            lastError: *text
            lastErrorAt: *time
            role: {type: string, description: "With downReason, its role at a member that has messages for it, if this one has none."}
            downReason: *text
            unanswered: {type: boolean, description: "It has made copies, and none has had an outcome."}
            missing: {type: array, items: *text, description: 'The members that are not covered, as in "c is silent" or "c is older".'}
            absent: {type: object, additionalProperties: {type: string}, description: "The same members by name, each silent, shut-down or older."}
    Command:
      description: A command of $management, with the columns of a route as further members.
      type: object
      required: [operation]
      additionalProperties: true
      properties:
        operation: {type: string, enum: [add, insert, set, replace, replace-all, split, delete, delete-pattern, clear]}
        pattern: *text
        address: *text
        addresses: *texts
        weights: {type: array, items: *count, description: "For split, the share of each of the addresses."}
        before: {type: string, description: "For insert, the pattern of the anchor."}
        after: {type: string, description: "For insert, the pattern of the anchor."}
        anchorAddress: *text
    Change:
      type: object
      required: [revision, added, removed, updated, warnings]
      additionalProperties: true
      properties:
        revision: *count
        added: *count
        removed: *count
        updated: *count
        note: *text
        warnings: *texts
        objects: *objects
        undone: *count
        dryRun: {type: boolean, description: Only a dry run has this member and those that follow.}
        diff: *differences
        summaries: &summaries
          type: array
          description: The change of each of the first 100 patterns, in a sentence for people.
          items: {type: object, required: [pattern, text], properties: {pattern: *text, text: *text}}
        match: {type: array, items: *text, description: "The match mode before and after, if it would change."}
        shares:
          type: array
          description: The routes of each weighted pattern whose shares would change. before and after are in percent.
          items: {type: object, properties: {pattern: *text, address: *text, before: {type: number}, after: {type: number}}}
        moreShares: {type: boolean, description: Whether shares may lack some.}
        seenBy: {type: string, description: "In a cluster, the member whose recently seen addresses were examined."}
        seen: {type: integer, description: The recently seen addresses that were examined.}
        reroutedTotal: {type: integer, description: Those that would go elsewhere.}
        movingLinks: {type: integer, description: "The passed links that would move, if there are any. warnings says what a move could not carry."}
        rerouted:
          type: array
          description: The latest 1000 of them. before and after list hops, and are empty for an address that is unrouted.
          items: {type: object, required: [address, before, after], properties: {address: *text, lastSeen: *time, before: *texts, after: *texts}}
        receivers:
          type: object
          description: The parts of each entry of before and after that is a receiver.
          additionalProperties: {type: object, properties: {pattern: *text, address: *text, conditions: *text}}
    Difference:
      type: object
      required: [change]
      properties: {change: {type: string, enum: [added, removed, changed, moved]}, before: *route, after: *route}
    Revision:
      type: object
      required: [revision, at, user, from, command]
      properties:
        revision: *count
        at: *time
        user: *text
        from: *text
        command: *text
        kind: {type: string, enum: [edit, canary, clear, load, move, retire, rollback, undo]}
        move: {type: string, description: "The command that all steps of a move or a retirement share."}
        subject: {type: string, description: "That command without its destination."}
        added: *count
        removed: *count
        updated: *count
        objects: *count
        gone: *flag
        summaries: *summaries
        rows: {type: array, items: {$ref: "#/components/schemas/Difference"}, description: "With pattern, how its routes changed."}
        total: *count
        before: {type: array, items: *route, description: "With pattern, in the first entry, its configured routes before the change."}
    Explanation:
      type: object
      required: [address, revision, matches, hops]
      additionalProperties: true
      properties:
        address: *text
        revision: *count
        hops: *texts
        warnings: *texts
        prediction:
          description: What becomes of the next message to the address, if nothing changes meanwhile.
          type: object
          required: [fate, text]
          properties:
            fate: {type: string, enum: [delivered, waits, fails, discarded, passed]}
            text: {type: string, description: The prediction in words.}
            hops: {type: array, items: {type: string}, description: The hops that are up and get a required copy.}
            reason: {type: string, description: Why the message is not delivered.}
            awaits: {type: string, description: "The hop for which it waits, or the receivers of a name as route:NAME."}
            waitMillis: {type: integer, description: How long it waits.}
            then: {type: string, enum: [delivered, fails, discarded], description: Its fate after the wait.}
            deadLetter: {type: string, description: The name that gets the message when it fails.}
        matches:
          type: array
          items:
            type: object
            required: [pattern, address, result, used]
            additionalProperties: true
            properties:
              pattern: *text
              address: *text
              result: *text
              hop: *text
              used: *flag
              why: *text
              problem: *text
              warning: *text
              role: *role
              share: *share
              downReason: *downReason
              failedShare: *failedShare
              outlier: *outlier
              outcomeMillis: *outcomeMillis
              caused: *caused
              cluster: *clusterFigures
              rate: {type: number}
              lastError: *text
              lastErrorAt: *time
        links:
          description: What takes the links to the address. It is there if a link route matches, or a listener has a home.
          type: object
          required: [senders, receivers]
          properties:
            senders: &fate
              type: object
              required: [claim]
              properties: {claim: {type: string, enum: [none, messages, link, fallback]}, pattern: *text, pick: *text, hops: *texts}
            receivers: *fate
            standby: *texts
            homes:
              type: array
              items: {type: object, required: [listener, name, hops], properties: {listener: *text, name: *text, hops: *texts}}
    Status:
      description: The other members are counters.
      type: object
      required: [name, version, uptime, revision, rows, received, copies, accepted, rejected, released, modified, memory]
      additionalProperties: true
      properties:
        name: *text
        version: *text
        uptime: {type: integer, description: In seconds.}
        revision: *count
        rows: {type: integer, description: The number of routes.}
        homes:
          description: The homes of the listeners. The pattern is that of a home's link routes, and empty if it has none.
          type: array
          items: {type: object, required: [name, pattern], properties: {name: *text, pattern: *text}}
        memory: {type: object, description: In bytes., properties: {used: *count, limit: *count, byProtocol: {type: object}}}
    Sample:
      type: object
      required: [time, received, copies, unrouted, accepted, rejected, released, modified, messageMemory, processMemory]
      properties:
        time: *time
        received: *count
        copies: *count
        unrouted: *count
        accepted: *count
        rejected: *count
        released: *count
        modified: *count
        passed:
          description: The messages of passed links, which the counters above leave out. The outcomes are those that senders were told.
          type: object
          properties: {toBrokers: *count, toClients: *count, refusals: *count, outcomes: {type: object, additionalProperties: true}}
        messageMemory: {type: integer, description: Bytes that count against limits.memory.}
        processMemory: {type: integer, description: Bytes that the process holds of the system.}
    Survey:
      description: It begins at since, when the router started, or the last member of its cluster.
      type: object
      required: [since, dropped, members, addresses]
      properties:
        at: *time
        homes: {description: The homes of the listeners.}
        drained: {description: The drained hops.}
        deadLetter: {description: The name of the router's dead letters.}
        otherProtocols: {type: object, description: "By hop, the number of connections of other protocols, and when the last began."}
        since: *time
        dropped: {type: integer, description: How often an address was left out because the survey was full.}
        members:
          type: array
          items: {type: object, required: [name, answered, revision], properties: {name: *text, answered: *flag, shutDown: *flag, revision: *count}}
        addresses: {type: array, items: {$ref: "#/components/schemas/SurveyedAddress"}}
    AddressMap:
      type: object
      required: [since, dropped, members, surveyed, moves, hops, retirements, addresses]
      properties:
        since: *time
        dropped: *count
        members: {type: array, items: {type: object}, description: As in Survey.}
        surveyed: *count
        moves:
          type: array
          items:
            type: object
            properties:
              from: *text
              to: *text
              steps: {type: object, description: The number of addresses at each step.}
              refusals: {type: array, items: {type: object, properties: {reason: *text, addresses: *count}}}
        hops:
          type: array
          items: {type: object, properties: {hop: *text, addresses: *count, senders: *count, receivers: *count, sent: *count, received: *count}}
        retirements:
          type: array
          description: Each routectl retire that has been heard of within 30 s.
          items:
            type: object
            properties: {from: *text, to: *text, step: {type: string, enum: [check, home, reconnect, carry, done]}, waitsFor: *text}
        addresses:
          type: array
          items:
            description: The other members are those of SurveyedAddress.
            type: object
            additionalProperties: true
            properties:
              joined: {type: integer, description: The same for addresses that transactions join.}
              holdup: {type: string, description: What one of its links waits for.}
              refused: {type: boolean, description: The holdup is the new broker's refusal.}
              move:
                type: object
                properties:
                  address: *text
                  step: {type: string, enum: [check, senders, empty, receivers, done]}
                  backlog: {type: integer, nullable: true, description: At the old broker.}
                  scheduled: *count
                  waitsFor: *text
                  kind: *text
                  from: *text
                  to: *text
    SurveyedAddress:
      description: >-
        The address is the client's name for it, without queue:// or topic://. An exchange stands for all its routing keys, and
        "(temporary at HOP)" for a hop's temporary addresses. It has up to 16 transactions of up to 200 addresses; further
        ones are joined to the last.
      type: object
      required: [address, kind, uses, senders, receivers, subscriptions, transactions]
      properties:
        address: *text
        kind: {type: string, enum: [queue, topic, exchange, stream, temporary, unknown]}
        uses: {type: array, items: {type: string, enum: [transactions, selectors, groups, delays, shared-subscriptions, amq-scheduled-delays]}}
        senders: &ends {type: array, items: {$ref: "#/components/schemas/SurveyedEnd"}}
        receivers: *ends
        subscriptions:
          description: The durable ones. A global shared one has no client.
          type: array
          items: {type: object, required: [name, client, hop, attached], properties: {name: *text, client: *text, hop: *text, attached: *flag}}
        transactions:
          type: array
          items: {type: object, required: [receives, sends], properties: {receives: *texts, sends: *texts}}
        keyless: {type: boolean, description: An exchange was also used without a routing key.}
        homeless: {type: boolean, description: A client of a listener without a home has used it.}
        kindless: {type: boolean, description: A client has used it without saying whether it is a queue or a topic.}
        backlog: {type: integer, nullable: true, description: The messages that wait. It is null unless the brokers were asked and each gave a count.}
        backlogReason: {type: string, description: Why a broker that was asked has given no backlog.}
        backlogs:
          description: What each hop has said. The backlog is the sum, if all have given a count.
          type: array
          items:
            type: object
            required: [hop]
            properties: {hop: *text, backlog: {type: integer, nullable: true}, scheduled: {type: integer, nullable: true}, reason: *text, missing: *flag}
    SurveyedEnd:
      description: >-
        The senders or the receivers of an address at one hop and virtual host. The links, unsettled and openTransactions are
        those of now, and messages, lastMessage and up to 20 clients those so far. An anonymous sender counts for each address
        that it has used, and as a link at a hop while its next message to that address may go there.
      type: object
      required: [hop, links, messages, unsettled, openTransactions, clients]
      properties:
        hop: *text
        virtualHost: *text
        node: {type: string, description: The address at the broker.}
        links: *count
        browsers: {type: integer, description: Those of the links that only browse.}
        withoutCredit: {type: integer, description: Those of the links that have no credit.}
        holders: {description: The clients that hold a move up.}
        messages: *count
        unsettled: *count
        openTransactions: *count
        firstMessage: {type: string, format: date-time}
        lastMessage: {type: string, format: date-time, nullable: true}
        clients: *texts
        preparing: {type: integer, description: Links whose standby is not ready.}
        refusal: {type: string, description: Why a broker has not taken one of those.}
        moving: {type: string, description: What one of the moving links waits for.}
        way: {type: object, description: What the table is asked about the latest link., properties: {home: *text, address: *text, name: *text}}
    Problem:
      type: object
      required: [severity, type, name, state, reason]
      properties:
        severity: {type: string, enum: [error, warning]}
        type: *text
        name: *text
        state: *text
        reason: {type: string, description: "What is wrong, in the router's own words."}
        error: {type: string, description: "The text of the error that a peer or the system has given last."}
        client: {type: string, description: "The sender or the receiver that has the problem, if there is just one."}
        details: {type: array, items: *text, description: Further facts.}
        advice: {type: string, description: "What to do, if something can help. It may have several lines. An ended problem has none."}
        pattern: {type: string, description: "With address, the route that the problem concerns, if there is one."}
        address: *text
        members: {type: array, items: *text, description: "In a cluster, the members that have the problem."}
        addresses: {type: array, items: *text, description: "The addresses that name lists, or the address of the receiver that it names."}
        connection: {type: integer, description: The connection of that receiver.}
        hasRoute: {type: boolean, description: An unrouted name has routes that lead to no receiver.}
        since: {type: string, format: date-time, description: When its cause began.}
        ended: {type: string, format: date-time, description: Only in the list of ended problems.}
        cause: {type: string, description: An opaque id that the problems of one cause share.}
        summary: {type: string, description: "In the problem that speaks for its cause, what the names that it affects have in common."}
        also: {type: string, description: "In the problem that speaks for its cause, the others that the summary does not cover."}
        omitted: {type: integer, description: "In one problem of a type, how many causes of that type the list leaves out."}
    Entity:
      type: object
      required: [name, identity, type]
      additionalProperties: true
      properties: {name: *text, identity: *text, type: *text}
    Session:
      type: object
      required: [user, role, canLogIn, canLogOut, takesTokens]
      properties:
        user: *text
        role: {type: string, enum: [none, viewer, operator, admin]}
        canLogIn: *flag
        canLogOut: *flag
        takesTokens: *flag
        edit: {type: array, items: *text, description: The edit list of an operator who has one.}
        isLimited: {type: boolean, description: An edit list or a send list may limit the caller.}
