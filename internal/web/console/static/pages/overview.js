import { useMemo } from "preact/hooks";
import { url, usePoll } from "../api.js";
import { Chart } from "../chart.js";
import { bytes, compact, count, duration, rate } from "../format.js";
import { useRates } from "../hooks.js";
import { Card, chip, code, failure, Heading, html, table } from "../ui.js";
import { routeKey } from "./routes.js";

/** @typedef {"received" | "copies" | "accepted" | "rejected" | "released" | "modified" | "unrouted"} Counter */

/** @param {Sample[]} samples @param {Counter} counter @returns {number[]} a rate for each sample but the first */
const ratesOf = (samples, counter) =>
  samples.slice(1).map((s, i) => (s.status[counter] - samples[i].status[counter]) / (s.at - samples[i].at));

/** @param {string} label @param {string} value @param {string} detail */
const figure = (label, value, detail) =>
  html`<div class="card"><dt>${label}</dt><dd><b>${value}</b><span class="soft">${detail}</span></dd></div>`;

/** @param {Problem} problem @returns {string} the page that says more */
function placeOf({ type, name }) {
  if (type === "unrouted") return `#/explain?${new URLSearchParams({ address: name })}`;
  return { hop: "#/hops", source: "#/sources", member: "#/cluster", file: "#/routes" }[type] ?? "#/connections";
}

function Problems() {
  /** @type {import("../api.js").Polled<Problem[]>} */
  const { data: latest, error } = usePoll(url("problems"));
  const data = error ? undefined : latest;
  return html`
    <${Card} title="What is wrong now" aside=${data?.length ? count(data.length) : ""}>
      ${error && html`<p class="empty">Unknown. ${error}</p>`}
      ${data?.length === 0 && html`<p class="empty">Nothing. No hop, source, member or receiver reports a problem.</p>`}
      <ul class="problems">
        ${data?.map(
          (p) => html`
            <li key="${p.type} ${p.name}">
              <div><a href=${placeOf(p)}>${code(p.name)}</a>${chip(p.type === p.state ? p.state : `${p.type} ${p.state}`, p.severity)}</div>
              <p class="soft">${p.reason}</p>
            </li>`,
        )}
      </ul>
    <//>`;
}

const SAMPLED_ROUTES = 100;
const SHOWN_ROUTES = 6;

function BusiestRoutes() {
  /** @type {import("../api.js").Polled<Route[]>} */
  const { data, at, total, error } = usePoll(url("routes", { limit: SAMPLED_ROUTES }));
  const rates = useRates(at, () => data?.map((r) => [routeKey(r), r.matched]) ?? []);
  const rateOf = (/** @type {Route} */ route) => rates.get(routeKey(route)) ?? 0;
  const isOwn = (/** @type {Route} */ route) => route.origin === "system" || route.pattern.startsWith("$");
  const busiest = data?.filter((r) => !isOwn(r)).sort((a, b) => rateOf(b) - rateOf(a) || b.matched - a.matched);
  return html`
    <${Card} title="Busiest routes" aside=${html`${total > SAMPLED_ROUTES && `of the first ${SAMPLED_ROUTES} · `}<a href="#/routes">All routes</a>`}>
      ${failure(error)}
      ${table(busiest?.slice(0, SHOWN_ROUTES), routeKey, "The table is empty.", [
        ["Pattern", (r) => code(r.pattern), "wide"],
        ["Address", (r) => code(r.address), "wide"],
        ["Rate", (r) => rate(rateOf(r)), "number"],
      ])}
    <//>`;
}

const BINARY_STEPS = Array.from({ length: 44 }, (_, power) => 2 ** power);

/** @param {PageProps} props */
export function Overview({ samples }) {
  const times = useMemo(() => samples.slice(1).map((s) => s.at), [samples]);
  const status = samples.at(-1)?.status;
  if (!status) return html`<${Heading} title="Overview" />`;
  const series = (/** @type {Counter} */ label, /** @type {string} */ colour) => ({ label, colour, values: ratesOf(samples, label) });
  const latest = (/** @type {Counter} */ counter) => (samples.length > 1 ? `${compact(ratesOf(samples.slice(-2), counter)[0])}/s` : "–");
  const memory = samples.slice(1).map((s) => s.status.memory);
  const { used, limit } = status.memory;
  return html`
    <${Heading} title="Overview" about="Version ${status.version}, up for ${duration(status.uptime)}" />
    <dl class="figures">
      ${figure("Messages in", latest("received"), `${count(status.received)} in all`)}
      ${figure("Copies out", latest("copies"), `${count(status.copies)} in all`)}
      ${figure("Routes", count(status.rows), `revision ${status.revision}`)}
      ${figure("Connections", count(status.connections), "AMQP clients")}
    </dl>
    <div class="grid three">
      <${Card} title="Rates" aside="per second">
        <${Chart} times=${times} format=${compact} series=${[series("received", "accent"), series("copies", "blue"), series("unrouted", "warning")]} />
      <//>
      <${Card} title="Outcomes" aside="per second">
        <${Chart} times=${times} format=${compact}
          series=${[series("accepted", "accent"), series("rejected", "error"), series("released", "warning"), series("modified", "violet")]} />
      <//>
      <${Card} title="Memory" aside="${((100 * used) / limit).toFixed(1)} % of the bound">
        <${Chart} times=${times} format=${bytes} steps=${BINARY_STEPS}
          series=${[
            { label: "messages", colour: "blue", values: memory.map((m) => m.used) },
            { label: "bound", colour: "soft", dashed: true, values: memory.map((m) => m.limit) },
          ]} />
      <//>
    </div>
    <div class="grid two"><${Problems} /><${BusiestRoutes} /></div>`;
}
