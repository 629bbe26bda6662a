import { useMemo } from "preact/hooks";
import { useAddressMap } from "../addresslist.js";
import { url, usePoll } from "../api.js";
import { Chart } from "../chart.js";
import { bytes, compact, count, duration, sendRateOf } from "../format.js";
import { buildGraph, useTopology } from "../graph.js";
import { peerOf } from "../hopfaults.js";
import { moveCards } from "../moves.js";
import { isConfigured } from "../nameedit.js";
import { Network } from "../picture.js";
import { namePlace } from "../places.js";
import { Problems } from "../problems.js";
import { secondsOf, useSamples } from "../samples.js";
import { failedShareOf, roleChip, routeRate } from "../traffic.js";
import { addressLink, Card, destinationLink, failure, figure, Heading, html, submitted, table } from "../ui.js";
import { faultChip, routeKey } from "./routes.js";

/** @typedef {"received" | "copies" | "accepted" | "rejected" | "released" | "modified" | "unrouted"} Counter */

/** Returns a counter's value, including the messages of passed links. @param {Sample} sample @param {Counter} counter */
function totalOf(sample, counter) {
  const { toBrokers, toClients, outcomes } = sample.passed;
  return sample[counter] + { ...outcomes, received: toBrokers, copies: toClients, unrouted: 0 }[counter];
}

/** @param {Sample[]} samples @param {Counter} counter @returns {number[]} a rate for each sample but the first */
const ratesOf = (samples, counter) =>
  samples.slice(1).map((s, i) => (totalOf(s, counter) - totalOf(samples[i], counter)) / (secondsOf(s) - secondsOf(samples[i])));

const ASKED_ROUTES = 50; // More than are shown, since some may be the router's own routes.
const SHOWN_ROUTES = 6;

export function BusiestRoutes() {
  /** @type {import("../api.js").Polled<Route[]>} */
  const { data, total, error } = usePoll(url("routes", { sort: "rate", limit: ASKED_ROUTES, receiveRate: true }));
  const isOwn = (/** @type {Route} */ route) => route.origin === "system" || route.pattern.startsWith("$");
  const isWhole = total <= ASKED_ROUTES; // Only then can idle routes be ranked, by their past messages.
  const busiest = data
    ?.filter((r) => !isOwn(r) && (r.rate > 0 || isWhole))
    .sort((a, b) => sendRateOf(b) - sendRateOf(a) || b.rate - a.rate || b.matched - a.matched);
  return html`
    <${Card} title="Busiest routes" aside=${html`<a href="#/routes?sort=rate">All routes</a>`}>
      ${failure(error)}
      ${table(busiest?.slice(0, SHOWN_ROUTES), routeKey, isWhole ? "The table is empty." : "No route carries messages now.", [
        ["Pattern", (r) => addressLink(r.pattern), "wide"],
        ["Address", (r) => html`${destinationLink(r.address)} ${faultChip(r, undefined)}`, "wide"],
        ["Role", roleChip],
        ["Rate", routeRate, "number"],
        ["Failed", failedShareOf, "number"],
      ])}
    <//>`;
}

/** Shows the moves in progress. Clicking a step or a reason opens its addresses. */
function Moves() {
  const { data } = useAddressMap({ step: "done", limit: 1 }); // With this filter, no broker is asked for a backlog.
  const open = (/** @type {string} */ key) => (/** @type {string} */ value) =>
    location.assign(`#/addresses?${new URLSearchParams({ [key]: value })}`);
  return data ? moveCards(data, { step: "", setStep: open("step"), setSearch: open("search") }) : null;
}

const DRAWN_ROUTES = 300; // as many as /topology has

/**
 * Returns a topology whose routes have the figures of the whole cluster, where /topology has this member's.
 * @param {Topology} topology @param {Route[]} listed
 */
function withRoutesOfCluster(topology, listed) {
  const keyOf = (/** @type {{ pattern: string, address: string, mode?: string }} */ r) => `${r.pattern} ${r.address} ${r.mode}`;
  const drawn = new Map(topology.routes.map((r) => [keyOf(r), r]));
  for (const r of listed.filter(({ cluster, pattern }) => cluster && !pattern.startsWith("$"))) {
    const old = drawn.get(keyOf(r));
    if (old || (r.rate > 0 && isConfigured(r))) drawn.set(keyOf(r), { ...r, hop: old?.hop ?? peerOf(r.address) });
  }
  return { ...topology, routes: [...drawn.values()] };
}

function LivePicture() {
  const { topology: own, rates, error } = useTopology();
  const isCluster = usePoll(url("cluster", { limit: 1 }), undefined, 60_000).total > 0;
  /** @type {import("../api.js").Polled<Route[]>} */
  const { data: listed = [] } = usePoll(isCluster ? url("routes", { sort: "rate", limit: DRAWN_ROUTES, receiveRate: true }) : null);
  const topology = own && withRoutesOfCluster(own, listed);
  return html`
    <${Card} title="Where messages go" aside="Click a name to open it.">
      ${failure(error)}
      <div class="scroll">${topology && html`<${Network} graph=${buildGraph(topology, rates, true)} routes=${topology.router.rows} isBrief />`}</div>
    <//>`;
}

const BINARY_STEPS = Array.from({ length: 44 }, (_, power) => 2 ** power);

/** @param {PageProps} props */
export function Overview({ status }) {
  const samples = useSamples(status);
  /** @type {import("../api.js").Polled<Problem[]>} */
  const problems = usePoll(url("problems"));
  const times = useMemo(() => samples.slice(1).map(secondsOf), [samples]);
  if (!status) return html`<${Heading} title="Overview" />`;
  const series = (/** @type {Counter} */ label, /** @type {string} */ colour) => ({ label, colour, values: ratesOf(samples, label) });
  const latest = (/** @type {Counter} */ counter) => (samples.length > 1 ? `${compact(ratesOf(samples.slice(-2), counter)[0])}/s` : "–");
  const { used, limit } = status.memory;
  return html`
    <${Heading} title="Overview" about="Version ${status.version}, up for ${duration(status.uptime)}">
      <form class="actions" onSubmit=${submitted(({ name }) => location.assign(namePlace(name.trim())))}>
        <input name="name" aria-label="Name" placeholder="A name, old or new" autocomplete="off" autocapitalize="off" required />
        <button type="submit">Open</button>
      </form>
    <//>
    <${Problems} problems=${problems.data} error=${problems.error} />
    <${Moves} />
    <${LivePicture} />
    <dl class="figures">
      ${figure("Messages in", latest("received"), `${count(status.messagesIn)} in all`)}
      ${figure("Copies out", latest("copies"), `${count(status.messagesOut)} in all`)}
      ${figure("Routes", count(status.rows), `revision ${status.revision}`)}
      ${figure("Connections", count(status.connections + status.adapterConnections), `${count(status.connections)} over AMQP`)}
    </dl>
    <div class="grid three">
      <${Card} title="Rates" aside="per second">
        <${Chart} times=${times} format=${compact} series=${[series("received", "accent"), series("copies", "blue"), series("unrouted", "warning")]} />
      <//>
      <${Card} title="Outcomes" aside="per second">
        <${Chart} times=${times} format=${compact}
          series=${[series("accepted", "accent"), series("rejected", "error"), series("released", "warning"), series("modified", "violet")]} />
      <//>
      <${Card} title="Memory" aside="messages use ${((100 * used) / limit).toFixed(1)} % of ${bytes(limit)}">
        <${Chart} times=${times} format=${bytes} steps=${BINARY_STEPS}
          series=${[
            { label: "process", colour: "violet", values: samples.slice(1).map((s) => s.processMemory) },
            { label: "messages", colour: "blue", values: samples.slice(1).map((s) => s.messageMemory) },
          ]} />
      <//>
    </div>
    <${BusiestRoutes} />`;
}
