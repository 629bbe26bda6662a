// The page of a name, or of a queue whose links are passed to a broker.
import { useState } from "preact/hooks";
import { useAddressMap, useProblems } from "../addresslist.js";
import { url, usePoll, withClusterFigures } from "../api.js";
import { Review } from "../change.js";
import { isDestination } from "../destinations.js";
import { sendRateOf, visible } from "../format.js";
import { buildGraph, useTopology } from "../graph.js";
import { neighboursOf } from "../graphparts.js";
import { PAGE_SIZE, useAction } from "../hooks.js";
import { peerOf } from "../hopfaults.js";
import { RatesChart } from "../livechart.js";
import { ATTACHED } from "../lookup.js";
import { NameChanges } from "../namechanges.js";
import { NameDialog } from "../namedialog.js";
import { isConfigured, MAX_ROUTES, proposeTakingOut, readRoutes } from "../nameedit.js";
import { PassedQueue } from "../passedqueue.js";
import { Network } from "../picture.js";
import { addressesOf, Problems } from "../problems.js";
import { TestMessage } from "../testmessage.js";
import { TraceCard } from "../tracecard.js";
import { isTroubled, lastError, missingMembers, routeColumns } from "../traffic.js";
import { actions, addressLink, Card, destinationLink, failure, Heading, html, rowButton, table, tags } from "../ui.js";

const CHARTED_ROUTES = 4;

/**
 * Polls the routes that a name's messages can take: its own, and those of other patterns that match it.
 * @param {string} name
 */
function useRoutesOf(name) {
  /** @type {import("../api.js").Polled<Route[]>} */
  const own = usePoll(url("routes", { pattern: name, receiveRate: true, limit: MAX_ROUTES }));
  /** @type {import("../api.js").Polled<Explanation>} */
  const { data: explanation } = usePoll(url("explain", { address: name, cluster: true }));
  const matches = explanation?.matches.filter((m) => m.pattern !== name && m.role) ?? [];
  const others = matches.map((m) => withClusterFigures({ rate: 0, origin: "", ...m }));
  const routes = own.data && /** @type {Route[]} */ ([...own.data, ...others]);
  return { routes, at: own.at, error: own.error };
}

/** @param {{ name: string, routes: Route[] }} props */
function NamePicture({ name, routes }) {
  const { topology, rates } = useTopology();
  if (!topology) return null;
  // The links of attached receivers are in the topology already.
  const drawn = routes.filter((r) => !ATTACHED.test(r.address)).map((r) => ({ ...r, pattern: name, hop: peerOf(r.address) }));
  const graph = neighboursOf(buildGraph({ ...topology, routes: drawn }, rates, true), name);
  return graph.edges.length > 0 && html`<${Card}><div class="scroll"><${Network} graph=${graph} routes=${routes.length} /></div><//>`;
}

/** @param {{ name: string, routes?: Route[], review?: (proposal: Proposal) => void }} props */
function RoutesCard({ name, routes, review }) {
  const canTakeOut = (/** @type {Route} */ r) => isTroubled(r) && isConfigured(r);
  const destination = (/** @type {Route} */ r) => html`
    <div class="address">${destinationLink(r.address)}</div>
    ${r.pattern !== name && html`<div class="note">By the pattern ${addressLink(r.pattern)}. The figures cover all its names.</div>`}
    ${r.pattern === name && tags(r, ["pick", "balance", "weight"])}${lastError(r)}`;
  const all = routes && routes.length > PAGE_SIZE && html`<a href="#/routes?${new URLSearchParams({ search: name })}">All routes</a>`;
  return html`
    <${Card} title="Routes" aside=${all}>
      ${table(
        routes?.slice(0, PAGE_SIZE),
        (r) => `${r.pattern} ${r.address} ${r.mode}`,
        "No route matches this name, so its messages go nowhere.",
        [
          ["Destination", destination, "wide"],
          ...routeColumns,
          ...actions(
            Boolean(review && routes?.some(canTakeOut)),
            (/** @type {Route} */ r) => canTakeOut(r) && rowButton("Take out", r.address, () => review?.(proposeTakingOut(r))),
          ),
        ],
      )}
    <//>`;
}

/** @param {Route[]} routes @returns {[string, number][]} */
function chartedRates(routes) {
  const labelOf = (/** @type {Route} */ r) => visible(r.address.replace(/^amqps?:\/\//, ""));
  if (routes.length > CHARTED_ROUTES) return [["all routes", routes.reduce((sum, r) => sum + sendRateOf(r), 0)]];
  return routes.map((r) => [labelOf(r), sendRateOf(r)]);
}

/** Optional and fallback routes do not compete with a name's own. @param {string} name @param {Route[]} routes */
const otherPatterns = (name, routes) => [...new Set(routes.filter((r) => r.pattern !== name && isDestination(r)).map((r) => r.pattern))];

/** @param {Problem} problem @param {string} name @param {Route[]} routes */
const isAbout = (problem, name, routes) =>
  problem.pattern === name ||
  addressesOf(problem).includes(name) ||
  routes.some((r) =>
    problem.type === "hop"
      ? [r.address, peerOf(r.address)].includes(problem.name)
      : problem.pattern === r.pattern && problem.address === r.address,
  );

/** @param {PageProps} props */
export function Name({ can, status, query }) {
  const name = query.get("name") ?? "";
  const { routes, at, error } = useRoutesOf(name);
  const survey = useAddressMap({ address: name, limit: PAGE_SIZE });
  const queue = survey.data?.addresses.find((a) => a.address === name);
  const problems = useProblems();
  const ours = problems.filter((p) => isAbout(p, name, routes ?? []));
  const [dialog, setDialog] = useState(/** @type {Markup} */ (null));
  const close = () => setDialog(null);
  const opening = useAction();
  const edit = () =>
    opening.run(async () => {
      const current = await readRoutes(name); // The polled routes may be from before the last edit.
      setDialog(html`<${NameDialog} name=${name} routes=${current} patterns=${otherPatterns(name, routes ?? [])} onClose=${close} />`);
    });
  const show = (/** @type {Proposal} */ proposal) => setDialog(html`<${Review} proposal=${proposal} onCancel=${close} onDone=${close} />`);
  const review = can("operator") ? show : undefined;
  if (name === "") return html`<${Heading} title="Name" about="This link has no name. Choose one in Overview or Routes." />`;
  const about = queue && [`Kind: ${queue.kind}`, queue.uses.length && `uses ${queue.uses.join(", ")}`].filter(Boolean).join("; ");
  const isOnlyPassed = queue && !routes?.length; // A home has it, which no route names and no test message reaches.
  const failed = routes?.reduce((sum, r) => sum + (r.failureRate || r.rate * (r.failedShare ?? 0)), 0);
  return html`
    <${Heading} title=${visible(name)} about=${about ?? "Where its messages go, and how they fare."}>
      <a class="button" href="#/explain?${new URLSearchParams({ address: name })}">Explain</a>
      ${queue && html`<a class="button" href="#/addresses">All addresses</a>`}
      ${review && routes && html`<button type="button" class="primary" onClick=${edit}>Edit</button>`}
    <//>
    ${failure(error || survey.error || opening.error)}
    ${missingMembers(routes)}
    ${ours.length > 0 && html`<${Problems} problems=${ours} />`}
    ${routes && html`<${NamePicture} name=${name} routes=${routes} />`}
    ${!isOnlyPassed && html`<${RoutesCard} name=${name} routes=${routes} review=${review} />`}
    ${queue && html`<${PassedQueue} queue=${queue} map=${survey.data} at=${survey.at} problems=${problems} />`}
    <div class="grid two">
      ${!queue && Boolean(routes?.length) && html`<${RatesChart} at=${at} rates=${chartedRates(routes ?? [])} failed=${failed} />`}
      <${NameChanges} name=${name} revision=${status?.revision} review=${review} />
    </div>
    ${review && !isOnlyPassed && html`<${TestMessage} address=${name} properties=${{}} />`}
    ${review && html`<${TraceCard} pattern=${name} ofName />`}
    ${dialog}`;
}
