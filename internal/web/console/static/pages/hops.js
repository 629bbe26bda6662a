import { request, url } from "../api.js";
import { ago, count, reasonText } from "../format.js";
import { useListing } from "../hooks.js";
import { addressesView, connectionsOf, healthChip } from "../hopaddresses.js";
import { failures, lastError, useHopRate } from "../traffic.js";
import { actions, announce, code, Field, Heading, hopLink, html, Listing, rowButton, soft, table, useQuestion } from "../ui.js";

/** @param {"drain" | "undrain"} verb @param {string} hop */
async function operate(verb, hop) {
  const { data } = await request("POST", url(`hops/${verb}`), { body: { hop } });
  announce([`${data.hop} is ${verb === "drain" ? "being drained" : "no longer drained"}.`, ...data.warnings].join(" "));
}

const ABOUT_DRAIN = "The hop gets no new copies. They go to another route of their group, or wait. Copies in flight are still settled.";

/** @param {PageProps} props */
export function Hops({ can }) {
  /** @type {ReturnType<typeof useListing<Hop>>} */
  const hops = useListing("hops");
  /** @type {ReturnType<typeof useListing<Unrouted>>} */
  const unrouted = useListing("unrouted");
  const hopRate = useHopRate(hops);
  const { ask, dialog } = useQuestion();
  const drain = (/** @type {string} */ name) =>
    ask({
      title: "Drain a hop",
      verb: "Drain",
      content: html`<p>${ABOUT_DRAIN}</p><${Field} label="Hop" name="hop" defaultValue=${name} placeholder="amqp://host:5672" required />`,
      action: ({ hop }) => operate("drain", hop),
    });
  const undrain = (/** @type {string} */ name) =>
    ask({
      title: "End the drain?",
      verb: "Undrain",
      content: html`<p>${code(name)} gets copies again.</p>`,
      action: () => operate("undrain", name),
    });
  const button = (/** @type {Hop} */ { name, state }) =>
    name.startsWith("amqp") &&
    (state.startsWith("drain") ? rowButton("Undrain", name, () => undrain(name)) : rowButton("Drain", name, () => drain(name)));
  return html`
    <${Heading} title="Hops" about="The brokers and routers that this router dials. A hop appears with its first message.">
      ${can("operator") && html`<button type="button" onClick=${() => drain("")}>Drain a hop</button>`}
    <//>
    <${Listing} list=${hops} what="hops">
      ${table(hops.data, (h) => h.identity, "No hop is listed.", [
        [
          "Hop",
          (h) =>
            html`<div class="address">${hopLink(h.name)}</div>${h.reason ? html`<div class="note">${h.reason}</div>` : lastError(h)}${addressesView(h)}`,
          "wide",
        ],
        ["State", (h) => html`${healthChip(h)}<div class="note">${connectionsOf(h)}</div>`],
        ["Rate", hopRate, "number"],
        ["Copies", (h) => count(h.copies - (h.received ?? 0)), "number"],
        ["Accepted", (h) => count(h.outcomes.accepted), "number"],
        ["Failed", failures, "number"],
        ["Received", (h) => count(h.received ?? 0), "number"],
        ["Waiting", (h) => count(h.waiting), "number"],
        ["Links", (h) => html`${count(h.links)} ${h.passedLinks ? soft(`(${count(h.passedLinks)} passed)`) : ""}`, "number"],
        ...actions(can("operator"), button),
      ])}
    <//>
    <${Listing} list=${unrouted} what="addresses" title="Unrouted addresses">
      ${table(unrouted.data, (u) => u.identity, "No address is listed.", [
        ["Address", (u) => html`<a href="#/explain?${new URLSearchParams({ address: u.address })}">${code(u.address)}</a>`, "wide"],
        ["Reason", (u) => reasonText(u.reason), "wide"],
        ["Messages", (u) => count(u.count), "number"],
        ["Last", (u) => ago(u.last), "number"],
      ])}
    <//>
    ${dialog}`;
}
