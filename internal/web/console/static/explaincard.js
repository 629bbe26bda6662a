// The card that says which routes a message would take and why, and that sends a test message.
import { useState } from "preact/hooks";
import { trimmed, visible } from "./format.js";
import { peerOf } from "./hopnames.js";
import { NAME, useExplanation } from "./lookup.js";
import { problemTone, stateWord } from "./states.js";
import { TestMessage } from "./testmessage.js";
import { roleChips } from "./traffic.js";
import { addressLink, Card, chip, code, destinationLink, Field, failure, html, problemChip, soft, typed } from "./ui.js";

/** @typedef {import("./directory.js").Directory} Directory */

/**
 * Reads `region=eu, amount=1200, zip="01234"`. A value that is valid JSON has that type, and any other is a string.
 * In the result, unread is the text that could not be parsed as name=value.
 * @param {string} text
 */
function readProperties(text) {
  const scalarOf = (/** @type {string} */ value) => {
    try {
      const parsed = JSON.parse(value);
      return typeof parsed === "object" ? value : parsed;
    } catch {
      return value;
    }
  };
  const pair = /([^,=]+)=\s*("(?:[^"\\]|\\.)*"|[^,]*)/g;
  const properties = Object.fromEntries([...text.matchAll(pair)].map(([, name, value]) => [name.trim(), scalarOf(value.trim())]));
  return { properties, unread: text.replace(pair, "").replaceAll(",", " ").trim() };
}

/** @param {{ pattern: string, address: string, hop?: string, optional?: boolean }} match @param {Directory} directory @param {Markup} [role] */
function hopView({ pattern, address, hop = "", optional }, directory, role) {
  const route = { pattern, address, result: hop };
  const dialled = directory.topology?.hops.find((h) => h.hop === peerOf(hop));
  const kind = hop === "null" ? "discards" : hop.startsWith("link:") ? "receiver" : "hop";
  const problem = directory.problemOfRoute(route);
  const state = dialled && chip(stateWord("hop", dialled.health), dialled.health === "connected" ? "ok" : "neutral");
  return html`
    <div class="step hop lit ${problem ? problemTone(problem) : ""}">
      <div>${soft(optional ? `${kind}, optional` : kind)}${destinationLink(hop, directory.labelOf(route))}${role}${problemChip(problem) ?? state}</div>
      ${dialled?.reason && html`<p class="soft">${visible(dialled.reason)}</p>`}
    </div>`;
}

/** Says what may have been meant, if no route matches. @param {Explanation} explanation */
function hintsOf({ emptied, near = [] }) {
  const hints = [...(emptied ? [`${emptied.pattern} had routes until revision ${emptied.revision}.`] : []), ...near];
  return hints.map((hint) => html`<p class="soft">${hint}</p>`);
}

/** @param {Explanation} explanation @param {Directory} directory @returns {Markup} */
function branches(explanation, directory, isInner = false) {
  const branch = (/** @type {Match} */ m) => {
    const isLit = m.used && !m.problem;
    const remark = m.warning ?? m.problem ?? m.why ?? m.nowhere ?? m.selector ?? m.when;
    const pick = m.pick === "all" ? "" : `pick ${m.pick}, ${m.chosen ? "chosen" : "not chosen"} now`;
    if (isLit && !remark && m.address.startsWith("link:"))
      return html`<li class="lit">${hopView(m, directory, roleChips(m, undefined))}</li>`;
    return html`
      <li class=${isLit ? "lit" : ""}>
        <div class="step ${isLit ? "lit" : ""}">
          <div>${soft(isLit ? "route" : "not used")}${code(m.pattern)} → ${code(m.address)}${roleChips(m, directory.problemOfRoute(m))}${pick && chip(pick)}${m.mode && chip(m.mode)}</div>
          ${remark && html`<p class="soft">${remark}</p>`}
        </div>
        ${m.inner ? branches(m.inner, directory, true) : isLit && !NAME.test(m.hop ?? "") && html`<ul class="tree"><li class="lit">${hopView(m, directory)}</li></ul>`}
      </li>`;
  };
  const { matches, address } = explanation;
  return html`
    <ul class="tree">
      ${matches.map(branch)}
      ${
        matches.length === 0 &&
        html`<li><div class="step">
          <div>${chip(isInner ? "no receiver" : "unrouted", "neutral")} No route or receiver matches ${code(address)}</div>
          ${hintsOf(isInner ? { ...explanation, emptied: undefined } : explanation)}
        </div></li>`
      }
    </ul>`;
}

/** Draws branches to the listeners' homes if no route matches. @param {Explanation} explanation @param {Directory} directory */
function homeBranches(explanation, directory) {
  const homes = explanation.links?.homes?.filter((home) => home.hops.length > 0) ?? [];
  if (explanation.matches.length > 0 || homes.length === 0) return null;
  const branch = (/** @type {(typeof homes)[number]} */ home) => html`
    <li class="lit">
      <div class="step lit">
        <div>${soft("home")}${code(home.name)}</div>
        <p class="soft">for the clients of ${code(home.listener)}</p>
      </div>
      <ul class="tree">${home.hops.map((hop) => html`<li class="lit">${hopView({ pattern: home.name, address: hop, hop }, directory)}</li>`)}</ul>
    </li>`;
  return html`
    <ul class="tree">
      ${homes.map(branch)}
      <li><div class="step">
        <div>${soft("other senders")}No route takes their messages, or a test message.</div>
        ${hintsOf(explanation)}
      </div></li>
    </ul>`;
}

/** Says what becomes of the next message, unless the tree or the links show that. @param {Explanation} explanation */
function predictionView({ prediction, matches }) {
  if (!prediction || matches.length === 0 || ["delivered", "passed"].includes(prediction.fate)) return null;
  return html`<p class="notice ${prediction.fate === "discarded" ? "" : "warning"}">The next message ${visible(prediction.text)}.</p>`;
}

/** @param {string[]} hops the alternatives, of which a link uses one */
const alternatives = (hops) => hops.map((hop, i) => html`${i > 0 && " or "}${code(hop)}`);

/** @param {LinkExplanation} links */
function linksView({ senders, receivers, standby, homes = [] }) {
  const fate = (/** @type {string} */ who, /** @type {LinkFate} */ { claim, hops = [] }) => {
    const text = {
      link: "links are passed to",
      fallback: "no route claims them; a fallback passes links to",
      messages: "the router takes their messages, and routes each.",
      none: "no route claims them.",
    }[claim];
    return html`<p>${who}: ${text} ${alternatives(hops)}</p>`;
  };
  const isClaimed = ["link", "messages"].includes(senders.claim) && receivers.claim === "link";
  const home = (/** @type {(typeof homes)[number]} */ { listener, name, hops }) =>
    hops.length === 0
      ? html`<p>At ${code(listener)}, clients are refused, because no route with mode link matches the home ${code(name)}.</p>`
      : !isClaimed && html`<p>At ${code(listener)}, unclaimed links go home (${code(name)}), to ${alternatives(hops)}</p>`;
  return html`
    <div class="padded path">
      ${fate("Senders", senders)}${fate("Receivers", receivers)}
      ${standby && html`<p>Standby: passed links are also attached at ${alternatives(standby)}</p>`}${homes.map(home)}
    </div>`;
}

/** @param {{ name?: string, directory: Directory, canSend: boolean, status?: Status, query: URLSearchParams }} props a wildcard has no name */
export function ExplainCard({ name, directory, canSend, status, query }) {
  const [addressText, setAddress] = useState(name ?? "");
  const address = trimmed(addressText, name);
  const [propertyText, setPropertyText] = useState(query.get("properties") ?? "");
  const { properties, unread } = readProperties(propertyText);
  const { explanation, error } = useExplanation(address, JSON.stringify(properties), status, directory.problems);
  return html`
    <${Card} title=${canSend ? "Explain, or send a test message" : "Explain"}>
      <div class="padded fields">
        <${Field} label="Address" value=${addressText} onInput=${typed(setAddress)} hint=${name === undefined && "A name that the pattern matches"} />
        <${Field} label="Properties" placeholder="region=eu, amount=1200" value=${propertyText} onInput=${typed(setPropertyText)}
          hint=${unread && `"${unread}" is ignored: write NAME=VALUE`} />
      </div>
      ${canSend && html`<${TestMessage} address=${address} properties=${properties} />`}
      ${failure(error)}
      ${explanation && predictionView(explanation)}
      ${explanation?.warnings?.map((warning) => html`<p class="notice warning">${warning}</p>`)}
      ${
        explanation &&
        html`<div class="padded path">
          <div class="step lit"><div>${soft("message for")}${addressLink(explanation.address)}</div></div>
          ${homeBranches(explanation, directory) ?? branches(explanation, directory)}
        </div>`
      }
      ${explanation?.links && linksView(explanation.links)}
    <//>`;
}
