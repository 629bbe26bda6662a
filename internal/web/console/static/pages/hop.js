import { AddressList, useAddressList } from "../addresslist.js";
import { url, usePoll } from "../api.js";
import { useDirectory } from "../directory.js";
import { drainQuestionOf } from "../drain.js";
import { count, plural, visible } from "../format.js";
import { PAGE_SIZE } from "../hooks.js";
import { addressesView, healthChip, waitsView } from "../hopaddresses.js";
import { peerOf } from "../hopnames.js";
import { latestRate, RatesChart, ratesCard, useReadings } from "../livechart.js";
import { MAX_ROUTES } from "../nameedit.js";
import { Problems } from "../problems.js";
import { mayAffectAll } from "../rights.js";
import { failures, lastError, routeColumns, useHopRate } from "../traffic.js";
import { Card, code, figure, Heading, html, patternLink, table, useQuestion } from "../ui.js";
import { gapsOf } from "./addresses.js";
import { routeKey } from "./routes.js";

/** @param {Hop[] | undefined} entries one for each login with which the hop is dialled @param {(hop: Hop) => Markup} hopRate @param {Problem} [problem] */
const ownCard = (entries, hopRate, problem) => html`
  <${Card} title="At this router" aside="message routes and passed links">
    ${table(entries, (h) => h.identity, "This router has not dialled the hop.", [
      [
        "State",
        (h) =>
          html`${healthChip(h, problem)}${h.reason ? html`<div class="note">${visible(h.reason)}</div>` : lastError(h)}${waitsView(h)}${addressesView(h)}`,
        "wide",
      ],
      ["Passed connections", (h) => count(h.passedConnections ?? 0), "number"],
      ["Links", (h) => count(h.links), "number"],
      ["Rate", hopRate, "number"],
      ["Accepted", (h) => count(h.outcomes.accepted), "number"],
      ["Failed", failures, "number"],
      ["Waiting", (h) => count(h.waiting), "number"],
    ])}
  <//>`;

/** Lists the routes that lead to a hop, busiest first. @param {{ hop: string, directory: import("../directory.js").Directory }} props */
function HopRoutes({ hop, directory }) {
  const search = hop.replace(/^\w+:\/\/(.*@)?/, "").replace(/:567[12]$/, ""); // A route may leave out the scheme and the default port.
  /** @type {import("../api.js").Polled<Route[]>} */
  const { data } = usePoll(url("routes", { search, sort: "rate", receiveRate: true, limit: MAX_ROUTES }));
  const routes = data?.filter((route) => peerOf(route.address) === peerOf(hop));
  return html`
    <${Card} title="Routes" aside=${html`<a href="#/routes?${new URLSearchParams({ view: "all", search, sort: "rate" })}">All routes to this host</a>`}>
      ${table(routes?.slice(0, PAGE_SIZE), routeKey, "No route names this hop.", [
        ["Name", (r) => patternLink(r.pattern), "wide"],
        ["Destination", (r) => code(r.address), "wide"],
        ...routeColumns(directory),
      ])}
    <//>`;
}

/** @param {PageProps} props */
export function HopDetails(props) {
  const name = props.query.get("name") ?? "";
  const list = useAddressList("", { hop: name });
  /** @type {import("../api.js").Polled<Hop[]>} */
  const hops = usePoll(url("hops", { search: name }));
  const hopRate = useHopRate(hops);
  const { directory, problems = [] } = useDirectory();
  const problem = directory.problemOfHop(name);
  const ours = problems.filter((p) => p.name === name || (p.address && peerOf(p.address) === name));
  const use = list.data?.hops.find((h) => h.hop === name);
  const readings = useReadings(use && { at: list.at, sent: use.sent, received: use.received });
  const entries = hops.data?.filter((h) => h.name === name);
  const router = entries?.find((h) => h.router)?.router;
  const label = router ?? directory.peerName(name);
  const { ask, dialog } = useQuestion();
  const drain = entries && mayAffectAll(props) && drainQuestionOf(entries[0] ?? { name, state: "idle" });
  const sumOf = (/** @type {"rate" | "failureRate"} */ field) => entries?.reduce((sum, h) => sum + h[field], 0) ?? 0;
  const moving = (/** @type {"from" | "to"} */ side) =>
    list.data?.moves
      .filter((m) => m[side] === name)
      .reduce((sum, { steps }) => sum + Object.values(steps).reduce((a, b) => a + b) - (steps.done ?? 0), 0) ?? 0;
  return html`
    <${Heading} title=${visible(label ?? name)} about="${router ? "A router that this one dials" : "A hop that the router dials"}${label ? `, at ${name}` : ""}.">
      ${entries?.length ? healthChip(entries[0], problem) : null}<a class="button" href="#/hops">All hops</a>
      ${drain && html`<button type="button" onClick=${() => ask(drain)}>${drain.verb}</button>`}
    <//>
    ${list.data && gapsOf(list.data)}
    ${ours.length > 0 && html`<${Problems} problems=${ours} />`}
    ${
      use &&
      html`
        <dl class="figures">
          ${figure("From senders", latestRate(readings.sent), plural(use.senders, "link"))}
          ${figure("To receivers", latestRate(readings.received), plural(use.receivers, "link"))}
          ${figure("Addresses", count(use.addresses), "have links here")}
          ${figure("Moving", count(moving("from") + moving("to")), `${count(moving("from"))} leaving, ${count(moving("to"))} arriving`)}
        </dl>
        ${ratesCard(readings)}`
    }
    ${!use && entries && html`<${RatesChart} at=${hops.at} rates=${[["copies", sumOf("rate")]]} failed=${sumOf("failureRate")} />`}
    <${HopRoutes} hop=${name} directory=${directory} />
    ${ownCard(entries, hopRate, problem)}
    ${(use || list.search || list.data?.addresses.length !== 0) && html`<${AddressList} list=${list} problems=${problems} title="Addresses" empty="No address matches." />`}
    ${dialog}`;
}
