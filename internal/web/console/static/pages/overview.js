import { useMemo, useState } from "preact/hooks";
import { useAddressMap } from "../addresslist.js";
import { Chart } from "../chart.js";
import { useDirectory } from "../directory.js";
import { bytes, compact, count, duration } from "../format.js";
import { useGraph } from "../graph.js";
import { waysOf } from "../graphparts.js";
import { useInputsInURL, useSettled } from "../hooks.js";
import { moveCards } from "../moves.js";
import { Suggestions } from "../namelist.js";
import { Components, leftoverCards, membersView } from "../overviewcards.js";
import { Network } from "../picture.js";
import { namePlace, patternOf } from "../places.js";
import { lacksRoute, Problems } from "../problems.js";
import { useRights } from "../rights.js";
import { secondsOf, useSamples } from "../samples.js";
import { Card, failure, figure, Heading, html, NOT_BLANK, submitted, typed } from "../ui.js";

/** @typedef {"received" | "copies" | "accepted" | "rejected" | "released" | "modified" | "unrouted"} Counter */

/** Returns a counter's value, including the messages of passed links. @param {Sample} sample @param {Counter} counter */
function totalOf(sample, counter) {
  const { toBrokers, toClients, outcomes } = sample.passed;
  return sample[counter] + { ...outcomes, received: toBrokers, copies: toClients, unrouted: 0 }[counter];
}

/** @param {Sample[]} samples @param {Counter} counter @returns {number[]} a rate for each sample but the first */
const ratesOf = (samples, counter) =>
  samples.slice(1).map((s, i) => (totalOf(s, counter) - totalOf(samples[i], counter)) / (secondsOf(s) - secondsOf(samples[i])));

/** Shows the moves in progress. Clicking a step or a reason opens its addresses. */
function Moves() {
  const { data } = useAddressMap({ step: "done", limit: 1 }); // With this filter, no broker is asked for a backlog.
  const open = (/** @type {string} */ key) => (/** @type {string} */ value) =>
    location.assign(`#/addresses?${new URLSearchParams({ [key]: value })}`);
  return data ? moveCards(data, { step: "", setStep: open("step"), setSearch: open("search") }) : null;
}

const BINARY_STEPS = Array.from({ length: 44 }, (_, power) => 2 ** power);

/** @param {{ status: Status }} props */
function Totals({ status }) {
  const samples = useSamples(status);
  const times = useMemo(() => samples.slice(1).map(secondsOf), [samples]);
  const series = (/** @type {Counter} */ label, /** @type {string} */ colour) => ({ label, colour, values: ratesOf(samples, label) });
  const latest = (/** @type {Counter} */ counter) => (samples.length > 1 ? `${compact(ratesOf(samples.slice(-2), counter)[0])}/s` : "–");
  const { used, limit } = status.memory;
  return html`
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
    </div>`;
}

/** @param {Problem[]} problems @returns {string} the worst severity, as routectl status and /health give it */
const healthOf = (problems) => ["error", "warning"].find((severity) => problems.some((p) => p.severity === severity)) ?? "ok";

/** A user without the role viewer gets only what /topology and /health say. @param {PageProps} props */
export function Overview(props) {
  const { can, status, query } = props;
  const isViewer = can("viewer");
  const [text, setText] = useState((isViewer && query.get("address")) || "");
  useInputsInURL("overview", { address: text });
  const name = useSettled(text.trim());
  const { directory, problems, problemsError, error } = useDirectory({ name }, isViewer);
  const { mayEdit } = useRights(props, problems?.filter(lacksRoute).map((p) => patternOf(p.name)) ?? []);
  const { topology } = directory;
  const graph = useGraph(directory, isViewer);
  const found = graph && name ? waysOf(graph, name) : undefined;
  const about = [status && `Version ${status.version}, up for ${duration(status.uptime)}`, problems && `Health: ${healthOf(problems)}`];
  return html`
    <${Heading} title="Overview" about=${about.filter(Boolean).join(". ")}>
      ${
        isViewer &&
        html`<form class="actions" onSubmit=${submitted(() => location.assign(namePlace(text.trim())))}>
          <input type="search" aria-label="Name" placeholder="Find a name, or type a new one" autocomplete="off" autocapitalize="off" required ...${NOT_BLANK}
            value=${text} onInput=${typed(setText)} />
          <button type="submit">Open</button>
        </form>`
      }
    <//>
    ${name && html`<${Suggestions} text=${name} isRouted=${Boolean(found?.size)} />`}
    <${Problems} problems=${problems} directory=${directory} error=${problemsError} hasLinks=${isViewer} mayEdit=${mayEdit} />
    ${isViewer && html`<${Moves} />`}
    <${Card} title="Where messages go" aside=${isViewer && "Click a name to open it."}>
      ${failure(error)}${membersView(directory)}
      <div class="scroll">${graph && html`<${Network} graph=${graph} found=${found?.size ? found : undefined} routes=${topology?.router.rows} />`}</div>
    <//>
    ${Boolean(topology?.members?.length) && html`<h2 class="soft">Totals of this member</h2>`}
    ${status && html`<${Totals} status=${status} />`}
    ${topology && html`<${Components} topology=${topology} /><div class="grid two">${leftoverCards(topology, isViewer)}</div>`}`;
}
