import { AddressList, useAddressList, useProblems } from "../addresslist.js";
import { url, usePoll } from "../api.js";
import { count, plural, visible } from "../format.js";
import { addressesView, healthChip } from "../hopaddresses.js";
import { latestRate, ratesCard, useReadings } from "../livechart.js";
import { Problems } from "../problems.js";
import { failures, lastError, useHopRate } from "../traffic.js";
import { Card, figure, Heading, html, table } from "../ui.js";
import { gapsOf } from "./addresses.js";

/** @param {Hop[] | undefined} entries one for each login with which the hop is dialled @param {(hop: Hop) => Markup} hopRate */
const ownCard = (entries, hopRate) => html`
  <${Card} title="At this router" aside="message routes and passed links">
    ${table(entries, (h) => h.identity, "This router has not dialled the hop.", [
      [
        "State",
        (h) => html`${healthChip(h)}${h.reason ? html`<div class="note">${visible(h.reason)}</div>` : lastError(h)}${addressesView(h)}`,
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

/** @param {PageProps} props */
export function HopDetails({ query }) {
  const name = query.get("name") ?? "";
  const list = useAddressList("", { hop: name });
  /** @type {import("../api.js").Polled<Hop[]>} */
  const hops = usePoll(url("hops", { search: name }));
  const hopRate = useHopRate(hops);
  const problems = useProblems();
  const ours = problems.filter((p) => p.name === name);
  const use = list.data?.hops.find((h) => h.hop === name);
  const readings = useReadings(use && { at: list.at, sent: use.sent, received: use.received });
  const entries = hops.data?.filter((h) => h.name === name);
  const moving = (/** @type {"from" | "to"} */ side) =>
    list.data?.moves
      .filter((m) => m[side] === name)
      .reduce((sum, { steps }) => sum + Object.values(steps).reduce((a, b) => a + b) - (steps.done ?? 0), 0) ?? 0;
  return html`
    <${Heading} title=${visible(name)} about="A broker or a router that is dialled.">
      ${entries?.length ? healthChip(entries[0]) : null}<a class="button" href="#/hops">All hops</a>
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
    ${ownCard(entries, hopRate)}
    <${AddressList} list=${list} problems=${problems} title="Addresses" empty=${use ? "No address matches." : "No link has been passed to this hop."} />`;
}
