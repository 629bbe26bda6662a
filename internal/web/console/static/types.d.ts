// The JSON of the HTTP API (internal/web/api/openapi.yaml) and of /topology and /health.

type Role = "none" | "viewer" | "operator" | "admin";
type Tone = "ok" | "warning" | "error" | "neutral";
type Markup = import("preact").ComponentChildren;
type Scalar = string | number | boolean;

interface Session { user: string; role: Role; canLogIn: boolean; canLogOut: boolean; takesTokens: boolean; edit?: string[]; isLimited: boolean }

interface Status {
  name: string; version: string; uptime: number; started: string; revision: number; rows: number; connections: number; adapterConnections: number;
  messagesIn: number; messagesOut: number; received: number; copies: number; accepted: number; rejected: number; released: number; modified: number; unrouted: number;
  memory: { used: number; limit: number; byProtocol: Record<string, number> };
  homes: { name: string; pattern: string }[];
}

interface Outcomes { accepted: number; rejected: number; released: number; modified: number }

interface Sample extends Outcomes {
  time: string; received: number; copies: number; unrouted: number; messageMemory: number; processMemory: number;
  passed: { toBrokers: number; toClients: number; outcomes: Outcomes };
}

/** The rates, outcomes and errors of the copies sent on a route or to a hop. */
interface Traffic { outcomes: Outcomes; rate: number; failureRate: number; failing: boolean; lastError?: string; lastErrorAt?: string }

interface Problem {
  severity: "error" | "warning"; type: string; name: string; state: string; reason: string; pattern?: string; address?: string; members?: string[];
  advice?: string; since?: string; cause?: string; summary?: string; also?: string; omitted?: number;
  error?: string; details?: string[]; client?: string; addresses?: string[]; connection?: number; hasRoute?: boolean;
}
interface EndedProblem extends Problem { since: string; ended: string }
interface EndedProblems { problems: EndedProblem[]; gaps: string[] }

/** The copies that a configured route has caused, also behind a name. */
interface Caused { made: number; accepted: number; failed: number; released: number; preSettled: number }

/** What the router says of a route's part in its name. */
interface Standing { role?: string; share?: number; downReason?: string; failedShare?: number; outlier?: boolean; outcomeMillis?: number; caused?: Caused; cluster?: ClusterFigures }

/** A route's figures at all members of a cluster. */
interface ClusterFigures { rate: number; failedShare: number; outlier: boolean; role?: string; unanswered?: boolean; missing?: string[]; absent?: Record<string, string> }

interface Route extends Traffic, Standing {
  pattern: string; address: string; pick: string; origin: string; note?: string; mode?: string; result?: string;
  matched: number; delivered: number; released: number; dropped: number; lastUsed?: string; receiveRate?: number;
  [column: string]: Scalar | Outcomes | Caused | ClusterFigures | undefined;
}

interface ListedName { pattern: string; rate: number; routes: Route[]; hasMore: boolean }

/** The change of one pattern, in the roles of its routes. */
interface Summary { pattern: string; text: string }
interface Difference { change: string; before?: Route; after?: Route }
interface ObjectChange { name: string; change: string }
/** unknown says why two tables cannot be compared. */
interface Diff { rows: Difference[]; total: number; match?: string[]; objects?: ObjectChange[]; unknown?: string }

interface Change {
  revision: number; added: number; removed: number; updated: number; note: string; warnings: string[]; objects?: ObjectChange[];
  diff: Difference[]; match?: string[]; seen: number; seenBy?: string; reroutedTotal: number; movingLinks?: number;
  summaries: Summary[];
  rerouted: { address: string; lastSeen: string; before: string[]; after: string[] }[];
  receivers?: Record<string, { pattern: string; address: string; conditions: string }>;
}

/** A request that changes the table, which the user has not yet confirmed. */
interface Proposal {
  title: string; method: string; path: string; query?: Record<string, string>;
  /** The revision that the user was looking at. */
  seen: number;
  /** If the body is a function, it is called again for each preview. */
  body: object | (() => Promise<object>);
  /** The form's warnings about its input. */
  warnings?: string[];
}

interface Revision {
  revision: number; at: string; user: string; from: string; command: string; kind: string; move?: string; subject?: string;
  added: number; removed: number; updated: number; objects?: number; gone?: boolean; summaries?: Summary[];
}

/** A change as far as it concerns one name. The latest has the name's routes before it, if they can be restored. */
interface NameRevision extends Revision { rows: Difference[]; total: number; summaries: Summary[]; before?: Route[] }

interface Match extends Standing {
  pattern: string; address: string; result: string; hop?: string; pick: string; used: boolean; chosen?: boolean;
  optional: boolean; fallback: boolean; why?: string; problem?: string; warning?: string; nowhere?: string; selector?: string; when?: string; mode?: string;
  /** If the route leads to a name, the console adds that name's explanation here. */
  inner?: Explanation;
}
interface LinkFate { claim: "none" | "messages" | "link" | "fallback"; hops?: string[] }
interface LinkExplanation { senders: LinkFate; receivers: LinkFate; standby?: string[]; homes?: { listener: string; name: string; hops: string[] }[] }
interface Explanation {
  address: string; matches: Match[]; hops: string[]; near?: string[]; drained?: string[]; emptied?: { pattern: string; revision: number };
  links?: LinkExplanation; warnings?: string[]; prediction?: { fate: string; text: string };
}

interface Outcome { outcome: string; condition?: string; description?: string; ms: number }

interface TracedLetter { name: string; reason: string; accepted: boolean }
interface Traced {
  id?: string; deadLetter?: TracedLetter; routes?: { pattern: string; address: string }[];
  time: string; sender: string; address: string; outcome: string; error?: string; ms: number;
  copies: { hop: string; outcome: string; error?: string; ms: number; deadLetter?: TracedLetter }[];
}

interface Entity { name: string; identity: string }
interface HopAddress { address: string; state: string; reason: string; connections: number; expected: boolean }
interface Hop extends Entity, Traffic { router?: string; waits?: { name: string; reason: string }[]; addresses?: HopAddress[]; state: string; health: string; blocked: boolean; reason: string; links: number; passedLinks?: number; passedConnections?: number; waiting: number; copies: number; received?: number }
interface Source extends Entity {
  url: string; to: string; origin: string; state: string; waitingFor: string; lastError: string; warning: string;
  setAside: number; setAsideFor: string; deadLettered: number;
  received: number; inFlight: number; held: number; carry: boolean; member: string; runsAt: string;
}
interface Connection extends Entity {
  class: string; container: string; remote: string; transport: string; user: string; since: string; links: number; received: number; sent: number;
  hop: string; passedTo: string; brokerUser?: string;
}
/** Where a passed link leads. Other links have none of these fields. */
interface Passage { hop?: string; virtualHost?: string; remote?: string; state?: string; movingTo?: string; reason?: string; standby?: string }
interface Link extends Entity, Passage {
  connection: number; container: string; class: string; address: string; credit: number; inFlight: number; messages: number;
}
interface Peer extends Entity { nodeId: string; class: string; state: string; remote: string; waiting: number }
interface Unrouted extends Entity { address: string; reason: string; lacksReceiver: boolean; count: number; last: string }
interface Member extends Entity { nodeId: string; state: string; revision: number; checksum: string; advertise: string; reason: string; warning: string; self: boolean; lag: number; connected?: string[] | null; disconnected?: string[] | null; logSurvives?: number | null; chunksSurvive?: number | null }

/** The senders or the receivers of an address at one hop. */
interface End { hop: string; links: number; messages: number; unsettled: number; openTransactions: number; lastMessage: string | null; clients: string[] }
type Step = "check" | "senders" | "empty" | "receivers" | "done";
interface MoveStatus { step: Step; backlog: number | null; scheduled?: number; waitsFor?: string; kind: string; from: string; to: string }
interface MoveSummary { from: string; to: string; steps: Partial<Record<Step, number>>; refusals: { reason: string; addresses: number }[] }
interface Retirement { from: string; to: string; step: string; waitsFor?: string }
interface DrawnAddress {
  address: string; kind: string; uses: string[]; senders: End[]; receivers: End[];
  subscriptions: { name: string; client: string; hop: string; attached: boolean }[];
  transactions: { receives: string[]; sends: string[] }[];
  backlog: number | null; backlogReason?: string; backlogs?: { hop: string; backlog: number | null }[];
  move?: MoveStatus; joined?: number; holdup?: string; refused?: boolean;
}
interface AddressMap {
  since: string; dropped: number; members: { name: string; answered: boolean; shutDown?: boolean }[]; surveyed: number; moves: MoveSummary[];
  retirements: Retirement[];
  hops: { hop: string; addresses: number; senders: number; receivers: number; sent: number; received: number }[];
  addresses: DrawnAddress[];
}

interface Outbound { depth: number; slow: boolean; sent: number; stalledSeconds?: number | null }
interface Missed { hop: string; count: number; last: string }
interface Subscriber { requests: string[]; responses: string[]; outbound: Outbound }

/** A route as it is written or, with name, as that name takes it. isShared is set if other names take it too. */
interface DrawnRoute extends Standing {
  pattern: string; address: string; pick: string; mode?: string; hop?: string; rate: number; receiveRate?: number;
  member?: string; name?: string; result?: string; isShared?: boolean;
}
interface DrawnLink extends Passage, Standing {
  link: string; container: string; class: string; address: string; inFlight: number; messages: number; failing?: boolean; outbound?: Outbound; member?: string; route?: string; host?: string;
}
interface DrawnMember { name: string; isSelf?: boolean; absence?: string }

/** The answer of /topology, or the API's picture, which has the optional members too. */
interface Topology {
  router: { name: string; time: string; rows: number };
  members?: DrawnMember[];
  sent?: { name: string; member?: string; target?: string }[];
  drawnAs?: Record<string, string>;
  components: (Subscriber & Omit<HealthStatus, "class" | "status"> & { health: string })[];
  links: (Subscriber & { router: string; remote: string })[];
  connector: { requests: string[]; responses: string[]; shareable: string[] };
  amqp: DrawnLink[];
  peers: { hop: string; class: string; name: string; remote?: string; connected: boolean; waiting: number; member?: string }[];
  hops: { hop: string; state: string; health: string; blocked: boolean; failing: boolean; reason?: string; waiting: number; copies: number; outbound: Outbound; peerName?: string }[];
  routes: DrawnRoute[];
  shared: { type: string; direction: string }[];
  unrouted: { type: string; direction: string; state: string; drops: number; lastDrop: string }[];
  unroutedAddresses: { address: string; state: string; drops: number; lastDrop: string }[];
  unread: string[];
  missed: Missed[];
}

interface HealthStatus {
  name: string; class: string; status: string; state?: string; connected: boolean; reason?: string; lastReply: string | null;
  exceptionCount: number; exceptions: unknown[]; vitals: unknown; outbound: Outbound;
}
interface Health { health: string; problems: Problem[]; data: { statuses: HealthStatus[]; missed: Missed[] } }

/** What the shell gives every page. */
interface PageProps {
  can: (role: Role) => boolean;
  session: Session;
  /** The router's status. It is absent until the first response, and for a user without the viewer role. */
  status?: Status;
  /** The part of the address after the "?" in the fragment. */
  query: URLSearchParams;
}
