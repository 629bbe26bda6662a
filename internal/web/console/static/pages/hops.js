import { useDirectory } from "../directory.js";
import { drainQuestion, drainQuestionOf } from "../drain.js";
import { ago, count, visible } from "../format.js";
import { useListing } from "../hooks.js";
import { addressesView, connectionsOf, healthChip, waitsView } from "../hopaddresses.js";
import { mayAffectAll } from "../rights.js";
import { problemWord, reasonText } from "../states.js";
import { failures, lastError, useHopRate } from "../traffic.js";
import { actions, addressLink, code, Heading, hopLink, html, Listing, rowButton, soft, table, useQuestion } from "../ui.js";

/** @param {Hop} hop @param {import("../directory.js").Directory} directory */
function hopView(hop, directory) {
  const label = hop.router || directory.peerName(hop.name);
  const problem = directory.problemOfHop(hop.name);
  return html`
    <div class="address">${label && html`<b>${visible(label)}</b> `}${hopLink(hop.name)} ${hop.router && soft("router")}</div>
    ${problem?.pattern && html`<div class="note">The route ${code(problem.name)} is ${problemWord(problem)}.</div>`}
    ${hop.reason ? html`<div class="note">${visible(hop.reason)}</div>` : lastError(hop)}${waitsView(hop)}${addressesView(hop)}`;
}

/** The connection between two members is not one of a hop's own. @param {Hop} hop */
const stateNote = (hop) => ({ member: "member of the cluster", route: "attached receivers" })[hop.name.split(":")[0]] ?? connectionsOf(hop);

/** @param {PageProps} props */
export function Hops(props) {
  /** @type {ReturnType<typeof useListing<Hop>>} */
  const hops = useListing("hops");
  /** @type {ReturnType<typeof useListing<Unrouted>>} */
  const unrouted = useListing("unrouted");
  const { directory } = useDirectory();
  const hopRate = useHopRate(hops);
  const { ask, dialog } = useQuestion();
  const button = (/** @type {Hop} */ hop) => {
    const question = drainQuestionOf(hop);
    return question && rowButton(question.verb, hop.name, () => ask(question));
  };
  return html`
    <${Heading} title="Hops" about="The brokers and routers that this router dials. A hop appears with its first message. Receivers are under Connections.">
      ${mayAffectAll(props) && html`<button type="button" onClick=${() => ask(drainQuestion("", false))}>Drain a hop</button>`}
    <//>
    <${Listing} list=${hops} what="hops">
      ${table(hops.data, (h) => h.identity, "No hop is listed.", [
        ["Hop", (h) => hopView(h, directory), "wide"],
        ["State", (h) => html`${healthChip(h, directory.problemOfHop(h.name))}<div class="note">${stateNote(h)}</div>`],
        ["Rate", hopRate, "number"],
        ["Copies", (h) => count(h.copies - (h.received ?? 0)), "number"],
        ["Accepted", (h) => count(h.outcomes.accepted), "number"],
        ["Failed", failures, "number"],
        ["Received", (h) => count(h.received ?? 0), "number"],
        ["Waiting", (h) => count(h.waiting), "number"],
        ["Links", (h) => html`${count(h.links)} ${h.passedLinks ? soft(`(${count(h.passedLinks)} passed)`) : ""}`, "number"],
        ...actions(mayAffectAll(props), button),
      ])}
    <//>
    <${Listing} list=${unrouted} what="names" title="Unrouted">
      ${table(unrouted.data, (u) => u.identity, "No name is listed.", [
        ["Name", (u) => addressLink(u.address), "wide"],
        ["Reason", (u) => (u.lacksReceiver ? "no receiver" : reasonText(u.reason)), "wide"],
        ["Messages", (u) => count(u.count), "number"],
        ["Last", (u) => ago(u.last), "number"],
      ])}
    <//>
    ${dialog}`;
}
