// The questions that begin and end the drain of a hop, or of a name's receivers.
import { useEffect, useState } from "preact/hooks";
import { messageOf, request, url } from "./api.js";
import { awaitObjectEdit } from "./doubts.js";
import { visible } from "./format.js";
import { useSettled } from "./hooks.js";
import { announce, code, Field, html, typed } from "./ui.js";

// What becomes of the messages depends on the routes and on what is down, so only the router's warnings say that.
const ABOUT_HOP = "The hop gets no new copies until you undrain it. Copies in flight are still settled.";
const ABOUT_NAME = "They get no new messages until you undrain the name.";

/** @param {string} warning */
const asSentence = (warning) => `Warning: ${warning}.`;

/** @param {"drain" | "undrain"} verb @param {string} hop */
async function operate(verb, hop) {
  const { data: preview } = await request("POST", url(`hops/${verb}`, { dryRun: true }), { body: { hop } });
  const answer = request("POST", url(`hops/${verb}`), { body: { hop } }).then(({ data }) =>
    announce([`${data.hop} is ${verb === "drain" ? "being drained" : "no longer drained"}.`, ...data.warnings.map(asSentence)].join(" ")),
  );
  await awaitObjectEdit({ revision: preview.revision, object: preview.objects?.[0] }, answer);
}

/** Shows the warnings of a dry run, or why it would be refused. @param {{ verb: "drain" | "undrain", hop: string }} props */
function Warnings({ verb, hop }) {
  const [warnings, setWarnings] = useState(/** @type {string[]} */ ([]));
  useEffect(() => {
    const controller = new AbortController();
    setWarnings([]);
    if (hop.trim() === "") return;
    request("POST", url(`hops/${verb}`, { dryRun: true }), { body: { hop }, signal: controller.signal }).then(
      ({ data }) => setWarnings(data.warnings),
      (error) => controller.signal.aborted || setWarnings([messageOf(error)]),
    );
    return () => controller.abort();
  }, [verb, hop]);
  return html`<div role="status">${warnings.map((warning) => html`<p class="notice warning">${visible(warning)}</p>`)}</div>`;
}

/** @param {{ initial: string }} props */
function HopField({ initial }) {
  const [hop, setHop] = useState(initial);
  return html`
    <${Field} label="Hop" name="hop" value=${hop} onInput=${typed(setHop)} placeholder="amqp://host:5672" required />
    <${Warnings} verb="drain" hop=${useSettled(hop)} />`;
}

/** @param {string} hop may be empty, since the user can type it @param {boolean} isDrained @returns {import("./ui.js").Question} */
export function drainQuestion(hop, isDrained) {
  const isName = hop.startsWith("route:");
  if (isDrained) {
    const about = isName ? "The receivers may get messages again." : html`${code(hop)} may get copies again.`;
    const content = html`<p>${about}</p><${Warnings} verb="undrain" hop=${hop} />`;
    return { title: isName ? "End the pause?" : "End the drain?", verb: "Undrain", content, action: () => operate("undrain", hop) };
  }
  return {
    title: isName ? "Pause the receivers?" : "Drain a hop",
    verb: "Drain",
    content: isName
      ? html`<p>${ABOUT_NAME}</p><${Warnings} verb="drain" hop=${hop} />`
      : html`<p>${ABOUT_HOP}</p><${HopField} initial=${hop} />`,
    action: (values) => operate("drain", values.hop ?? hop),
  };
}

/** Returns the question for a listed hop, if it can be drained. @param {{ name: string, state: string }} hop */
export const drainQuestionOf = ({ name, state }) =>
  /^(amqp|route:)/.test(name) ? drainQuestion(name, ["draining", "drained"].includes(state)) : undefined;
