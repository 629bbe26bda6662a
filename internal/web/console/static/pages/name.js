// The page of a name, or of a queue whose links are passed to a broker.
import { useEffect, useState } from "preact/hooks";
import { useAddressMap } from "../addresslist.js";
import { url, usePoll, withClusterFigures } from "../api.js";
import { Review } from "../change.js";
import { isDestination } from "../destinations.js";
import { useDirectory } from "../directory.js";
import { drainQuestion } from "../drain.js";
import { ExplainCard } from "../explaincard.js";
import { sendRateOf, visible } from "../format.js";
import { useGraph } from "../graph.js";
import { partOf, waysOf } from "../graphparts.js";
import { PAGE_SIZE, useAction } from "../hooks.js";
import { RatesChart } from "../livechart.js";
import { NameChanges } from "../namechanges.js";
import { NameDialog } from "../namedialog.js";
import { isConfigured, MAX_ROUTES, proposeTakingOut, readRoutes } from "../nameedit.js";
import { PassedQueue } from "../passedqueue.js";
import { Network } from "../picture.js";
import { literalOf, patternOf, patternPlace } from "../places.js";
import { Problems } from "../problems.js";
import { mayAffectAll, useRights } from "../rights.js";
import { TraceCard } from "../tracecard.js";
import { lastError, missingMembers, routeColumns } from "../traffic.js";
import { actions, Card, destinationLink, failure, Heading, html, patternLink, rowButton, table, tags, useQuestion } from "../ui.js";

/** @typedef {import("../directory.js").Directory} Directory */

const CHARTED_ROUTES = 4;

/**
 * Returns what the page is about. A wildcard has no name. In ?name=, the characters * and % stand for themselves, unless the
 * table has that very text as a pattern.
 * @param {URLSearchParams} query
 */
function useSubject(query) {
  const text = query.get("name") ?? "";
  const pattern = query.get("pattern") ?? patternOf(text);
  const isAmbiguous = !query.has("pattern") && pattern !== text;
  const isPattern = usePoll(isAmbiguous ? url("routes", { pattern: text, limit: 1, local: true }) : null).total > 0;
  useEffect(() => void (isPattern && !query.has("first") && location.replace(patternPlace(text))), [isPattern]);
  return { pattern, name: query.has("pattern") ? literalOf(pattern) : text, mayBeWildcard: isAmbiguous && literalOf(text) === undefined };
}

/**
 * Polls the routes that a name's messages can take: its own, and those of other patterns that match it.
 * @param {string} pattern @param {string | undefined} name
 */
function useRoutesOf(pattern, name) {
  /** @type {import("../api.js").Polled<Route[]>} */
  const own = usePoll(pattern ? url("routes", { pattern, receiveRate: true, limit: MAX_ROUTES }) : null);
  /** @type {import("../api.js").Polled<Explanation>} */
  const { data: explanation } = usePoll(name ? url("explain", { address: name, cluster: true }) : null);
  const matches = explanation?.matches.filter((m) => m.pattern !== pattern && m.role) ?? [];
  const others = matches.map((m) => withClusterFigures({ rate: 0, origin: "", ...m, result: m.hop }));
  const routes = own.data && /** @type {Route[]} */ ([...own.data, ...others]);
  return { routes, isDrained: Boolean(explanation?.drained?.includes(`route:${name}`)), at: own.at, seen: own.revision, error: own.error };
}

/** @param {{ pattern: string, routes?: Route[], seen: number, directory: Directory, review?: (proposal: Proposal) => void }} props */
function RoutesCard({ pattern, routes, seen, directory, review }) {
  const canTakeOut = (/** @type {Route} */ r) => isConfigured(r) && (r.role === "down" || Boolean(directory.problemOfRoute(r)));
  const destination = (/** @type {Route} */ r) => html`
    <div class="address">${destinationLink(r.result ?? r.address, directory.labelOf(r))}</div>
    ${r.pattern !== pattern && html`<div class="note">By the pattern ${patternLink(r.pattern)}. The figures cover all its names.</div>`}
    ${r.pattern === pattern && tags(r, ["pick", "balance", "weight"])}${lastError(r)}`;
  const all = html`<a href="#/routes?${new URLSearchParams({ view: "all", search: pattern })}">In the table</a>`;
  const empty = literalOf(pattern) === undefined ? "This pattern has no route." : "No route matches this name, so its messages go nowhere.";
  return html`
    <${Card} title="Routes" aside=${routes?.some((r) => r.pattern === pattern) && all}>
      ${table(routes?.slice(0, PAGE_SIZE), (r) => `${r.pattern} ${r.address} ${r.mode}`, empty, [
        ["Destination", destination, "wide"],
        ...routeColumns(directory),
        ...actions(
          Boolean(review && routes?.some(canTakeOut)),
          (/** @type {Route} */ r) => canTakeOut(r) && rowButton("Take out", r.address, () => review?.(proposeTakingOut(r, seen))),
        ),
      ])}
    <//>`;
}

/** A route that is down carries nothing, although messages still match it. @param {Route} r */
const carriedBy = (r) => (r.role === "down" ? 0 : sendRateOf(r));

/** What a route misses while it is down counts as failed. @param {Route} r */
const failedBy = (r) => r.failureRate || r.rate * (r.role === "down" && !r.optional ? 1 : (r.failedShare ?? 0));

/** @param {Route[]} routes @param {Directory} directory @returns {import("../livechart.js").Rate[]} */
function chartedRates(routes, directory) {
  const addressOf = (/** @type {Route} */ r) => (r.result ?? r.address).replace(/^(amqps?:\/\/|route:)/, "");
  const labelOf = (/** @type {Route} */ r) =>
    visible(r.address.startsWith("link:") ? `${directory.labelOf(r)} (${r.address})` : addressOf(r));
  if (routes.length > CHARTED_ROUTES) return [{ key: "", label: "all routes", rate: routes.reduce((sum, r) => sum + carriedBy(r), 0) }];
  return routes.map((r) => ({ key: `${r.pattern} ${r.address} ${r.mode}`, label: labelOf(r), rate: carriedBy(r) }));
}

/** Optional and fallback routes do not compete with a name's own. @param {string} pattern @param {Route[]} routes */
const otherPatterns = (pattern, routes) => [
  ...new Set(routes.filter((r) => r.pattern !== pattern && isDestination(r)).map((r) => r.pattern)),
];

/** @param {PageProps} props */
export function Name(props) {
  const { status, query } = props;
  const { pattern, name, mayBeWildcard } = useSubject(query);
  const { mayEdit, maySend } = useRights(props, [pattern || "*"]);
  const { routes, isDrained, at, seen, error } = useRoutesOf(pattern, name);
  const survey = useAddressMap({ address: name ?? pattern, limit: PAGE_SIZE });
  const queue = survey.data?.addresses.find((a) => a.address === name);
  const { directory, problems = [] } = useDirectory({ name, pattern });
  const whole = useGraph(directory, true);
  const graph = whole && partOf(whole, waysOf(whole, name ?? pattern));
  const onItsWay = [...(routes ?? []).map((r) => directory.problemOfRoute(r)), ...(graph?.edges ?? []).map((e) => e.problem)];
  const isNamed = (/** @type {Problem} */ p) => p.pattern === pattern || [p.name, ...(p.addresses ?? [])].includes(name ?? pattern);
  const ours = problems.filter((p) => isNamed(p) || p.name === `route:${name}` || onItsWay.includes(p));
  const question = useQuestion();
  const hasReceivers = routes?.some((r) => r.pattern === pattern && r.address.startsWith("link:") && !r.optional);
  const drain = mayAffectAll(props) && name && (isDrained || hasReceivers) ? drainQuestion(`route:${name}`, isDrained) : undefined;
  const [dialog, setDialog] = useState(/** @type {Markup} */ (null));
  const close = () => setDialog(null);
  const opening = useAction();
  const edit = () =>
    opening.run(async () => {
      const current = await readRoutes(pattern); // The polled routes may be from before the last edit.
      setDialog(html`<${NameDialog} pattern=${pattern} ...${current} patterns=${otherPatterns(pattern, routes ?? [])} onClose=${close} />`);
    });
  const show = (/** @type {Proposal} */ proposal) => setDialog(html`<${Review} proposal=${proposal} onCancel=${close} onDone=${close} />`);
  const review = mayEdit(pattern || "*") ? show : undefined;
  useEffect(() => {
    if (!review || !query.has("add")) return;
    history.replaceState(null, "", location.hash.replace(/&add$/, "")); // A reload must not open the dialog again.
    edit();
  }, [Boolean(review)]);
  const isOnlyPassed = queue && !routes?.length; // A home has it, which no route names and no test message reaches.
  const tools = {
    explain: html`<${ExplainCard} name=${name} directory=${directory} canSend=${maySend(pattern || "*") && !isOnlyPassed} status=${status} query=${query} />`,
    trace: review && html`<${TraceCard} pattern=${pattern || "*"} name=${name} directory=${directory} />`,
  };
  const toolsAt = (/** @type {boolean} */ isFirst) =>
    Object.entries(tools).map(([key, card]) => (key === query.get("first")) === isFirst && card);
  if (pattern === "")
    return html`<${Heading} title="Name" about="Type an address, and see where a message for it would go." />${Object.values(tools)}`;
  const kind = queue && [`Kind: ${queue.kind}`, queue.uses.length && `uses ${queue.uses.join(", ")}`].filter(Boolean).join("; ");
  const about = name === undefined ? "A wildcard, which routes every name that it matches." : "Where its messages go, and how they fare.";
  const failed = routes?.reduce((sum, r) => sum + failedBy(r), 0);
  return html`
    <${Heading} title=${visible(name ?? pattern)} about=${kind ?? about}>
      ${queue && html`<a class="button" href="#/addresses">All addresses</a>`}
      ${drain && html`<button type="button" onClick=${() => question.ask(drain)}>${drain.verb}</button>`}
      ${review && routes && html`<button type="button" class="primary" onClick=${edit}>${routes.length || queue ? "Edit" : "Add a route"}</button>`}
    <//>
    ${failure(error || survey.error || opening.error)}
    ${mayBeWildcard && html`<p class="note">This is one name, whose * or % is a character like any other. For many names, open <a href=${patternPlace(name ?? "")}>the wildcard</a>.</p>`}
    ${missingMembers(routes)}
    ${toolsAt(true)}
    ${ours.length > 0 && html`<${Problems} problems=${ours} directory=${directory} />`}
    ${Boolean(graph?.edges.length) && html`<${Card}><div class="scroll"><${Network} graph=${graph} routes=${graph?.edges.length} /></div><//>`}
    ${!isOnlyPassed && html`<${RoutesCard} pattern=${pattern} routes=${routes} seen=${seen} directory=${directory} review=${review} />`}
    ${queue && html`<${PassedQueue} queue=${queue} map=${survey.data} at=${survey.at} problems=${problems} />`}
    <div class="grid two">
      ${!queue && Boolean(routes?.length) && html`<${RatesChart} at=${at} rates=${chartedRates(routes ?? [], directory)} failed=${failed} />`}
      <${NameChanges} pattern=${pattern} revision=${status?.revision} review=${review} />
    </div>
    ${toolsAt(false)}
    ${dialog}${question.dialog}`;
}
