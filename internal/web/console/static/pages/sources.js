import { request, url } from "../api.js";
import { awaitObjectEdit } from "../doubts.js";
import { count, rate } from "../format.js";
import { useListing, useRates } from "../hooks.js";
import { mayAffectAll } from "../rights.js";
import { actions, chip, code, Field, Heading, html, Listing, rowButton, soft, table, useQuestion } from "../ui.js";
import { findUnseen } from "../unseen.js";

/** @param {string} name @param {"added" | "removed"} change @param {number} seen @param {() => Promise<unknown>} send */
async function editSource(name, change, seen, send) {
  const { revision } = (await request("GET", url("status"))).data;
  const object = { name: `source/${name}`, change };
  if (await findUnseen({ rows: [], total: 0, objects: [object] }, seen, revision))
    throw new Error("Somebody has changed this source since you looked at it. Close this dialog, and look again.");
  await awaitObjectEdit({ revision, object }, send());
}

/** Only the member that runs a source has its counters. @param {(s: Source) => number} read */
const counter = (read) => (/** @type {Source} */ s) => s.state !== "elsewhere" && count(read(s));

/** @param {PageProps} props */
export function Sources(props) {
  /** @type {ReturnType<typeof useListing<Source>>} */
  const sources = useListing("sources");
  const rates = useRates(sources.at, () => sources.data?.map((s) => [s.identity, s.received]) ?? []);
  const { ask, dialog } = useQuestion();
  const add = () =>
    ask({
      title: "Add a source",
      verb: "Add",
      content: html`
        <div class="fields">
          <${Field} label="Name" name="name" required />
          <${Field} label="URL" name="url" hint="amqp://broker:5672/queue" required />
          <${Field} label="To" name="to" hint="The name that its messages are routed by" />
          <${Field} label="Selector" name="selector" />
        </div>`,
      action: (body) => editSource(body.name.trim(), "added", sources.revision, () => request("POST", url("sources"), { body })),
    });
  const buttons = (/** @type {Source} */ { name, state, origin, setAside }) => {
    const path = `sources/${encodeURIComponent(name)}`;
    /** @param {string} verb @param {string} about @param {() => Promise<unknown>} action */
    const button = (verb, about, action) =>
      rowButton(verb, name, () => ask({ title: `${verb} ${name}?`, verb, content: html`<p>${about}</p>`, action }));
    return [
      (state === "paused" || setAside > 0) &&
        button("Resume", "The held messages are tried again.", () => request("POST", url(`${path}/resume`), { body: {} })),
      origin === "operator" &&
        button("Delete", "The router stops pulling. What it has not settled stays in the queue.", () =>
          editSource(name, "removed", sources.revision, () => request("DELETE", url(path))),
        ),
    ];
  };
  return html`
    <${Heading} title="Sources" about="Queues of brokers that this router pulls messages from.">
      ${mayAffectAll(props) && html`<button type="button" class="primary" onClick=${add}>Add source</button>`}
    <//>
    <${Listing} list=${sources} what="sources">
      ${table(sources.data, (s) => s.identity, "No source is listed.", [
        ["Name", (s) => html`<b>${s.name}</b>${s.carry && html` ${soft("carrier")}`}`],
        ["Queue", (s) => html`${code(s.url)}${s.to && html` → ${code(s.to)}`}`, "wide"],
        ["State", (s) => html`${chip(s.state)}${(s.runsAt || s.member) && html` ${soft(`at ${s.runsAt || s.member}`)}`}`],
        ["Reason", (s) => soft(s.state === "running" ? s.setAsideFor || s.warning : s.waitingFor || s.lastError), "wide"],
        ["Rate", (s) => rate(rates.get(s.identity)), "number"],
        ["Received", counter((s) => s.received), "number"],
        ["In flight", counter((s) => s.inFlight), "number"],
        ["Held", counter((s) => s.held), "number"],
        ["Set aside", counter((s) => s.setAside), "number"],
        ["Dead letters", counter((s) => s.deadLettered), "number"],
        ...actions(mayAffectAll(props), buttons),
      ])}
    <//>
    ${dialog}`;
}
