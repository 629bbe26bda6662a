import { useState } from "preact/hooks";
import { url, usePoll } from "../api.js";
import { toneOf } from "../format.js";
import { useInputsInURL } from "../hooks.js";
import { NAME, useExplanation } from "../lookup.js";
import { TestMessage } from "../testmessage.js";
import { roleChip } from "../traffic.js";
import { addressLink, Card, chip, code, Field, failure, Heading, html, soft, typed } from "../ui.js";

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

/** @param {{ hop?: string, optional?: boolean }} match @param {Explanation} explanation @param {Hop[]} hops */
function hopView({ hop = "", optional }, explanation, hops) {
  const dialled = hops.find((h) => hop === h.name || hop.startsWith(`${h.name}/`));
  const kind = hop === "null" ? "discards" : hop.startsWith("link:") ? "receiver" : "hop";
  const state = explanation.drained?.includes(hop) ? "drained" : dialled?.state;
  return html`
    <div class="step hop lit ${state ? toneOf(state) : ""}">
      <div>${soft(optional ? `${kind}, optional` : kind)}${code(hop)}${state && chip(state)}</div>
      ${dialled?.reason && html`<p class="soft">${dialled.reason}</p>`}
    </div>`;
}

/** Says what may have been meant, if no route matches. @param {Explanation} explanation */
function hintsOf({ emptied, near = [] }) {
  const hints = [...(emptied ? [`${emptied.pattern} had routes until revision ${emptied.revision}.`] : []), ...near];
  return hints.map((hint) => html`<p class="soft">${hint}</p>`);
}

/** @param {Explanation} explanation @param {Hop[]} hops @returns {Markup} */
function branches(explanation, hops) {
  const branch = (/** @type {Match} */ m) => {
    const isLit = m.used && !m.problem;
    const remark = m.warning ?? m.problem ?? m.why ?? m.nowhere ?? m.selector ?? m.when;
    const pick = m.pick === "all" ? "" : `pick ${m.pick}, ${m.chosen ? "chosen" : "not chosen"} now`;
    return html`
      <li class=${isLit ? "lit" : ""}>
        <div class="step ${isLit ? "lit" : ""}">
          <div>${soft(isLit ? "route" : "not used")}${code(m.pattern)} → ${code(m.address)}${roleChip(m)}${pick && chip(pick)}${m.mode && chip(m.mode)}</div>
          ${remark && html`<p class="soft">${remark}</p>`}
        </div>
        ${m.inner ? branches(m.inner, hops) : isLit && !NAME.test(m.hop ?? "") && html`<ul class="tree"><li class="lit">${hopView(m, explanation, hops)}</li></ul>`}
      </li>`;
  };
  const { matches, address } = explanation;
  return html`
    <ul class="tree">
      ${matches.map(branch)}
      ${
        matches.length === 0 &&
        html`<li><div class="step">
          <div>${chip("unrouted", "warning")} No route matches ${code(address)}</div>
          ${hintsOf(explanation)}
        </div></li>`
      }
    </ul>`;
}

/** Draws branches to the listeners' homes if no route matches. @param {Explanation} explanation @param {Hop[]} hops */
function homeBranches(explanation, hops) {
  const homes = explanation.links?.homes?.filter((home) => home.hops.length > 0) ?? [];
  if (explanation.matches.length > 0 || homes.length === 0) return null;
  const branch = (/** @type {(typeof homes)[number]} */ home) => html`
    <li class="lit">
      <div class="step lit">
        <div>${soft("home")}${code(home.name)}</div>
        <p class="soft">for the clients of ${code(home.listener)}</p>
      </div>
      <ul class="tree">${home.hops.map((hop) => html`<li class="lit">${hopView({ hop }, explanation, hops)}</li>`)}</ul>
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
    <${Card} title="Links to this address">
      <div class="padded">
        ${fate("Senders", senders)}${fate("Receivers", receivers)}
        ${standby && html`<p>Standby: passed links are also attached at ${alternatives(standby)}</p>`}${homes.map(home)}
      </div>
    <//>`;
}

/** @param {PageProps} props */
export function Explain({ can, status, query }) {
  const [address, setAddress] = useState(query.get("address") ?? "");
  const [propertyText, setPropertyText] = useState(query.get("properties") ?? "");
  useInputsInURL("explain", { address, properties: propertyText });
  const { properties, unread } = readProperties(propertyText);
  const { explanation, error } = useExplanation(address, JSON.stringify(properties), status);
  /** @type {import("../api.js").Polled<Hop[]>} */
  const hops = usePoll(url("hops"));
  return html`
    <${Heading} title="Explain" about="Type an address, and see where a message for it would go." />
    <${Card}>
      <div class="padded fields">
        <${Field} label="Address" placeholder="orders/eu" value=${address} onInput=${typed(setAddress)} />
        <${Field} label="Properties" placeholder="region=eu, amount=1200" value=${propertyText} onInput=${typed(setPropertyText)}
          hint=${unread && `"${unread}" is ignored: write NAME=VALUE`} />
      </div>
      ${failure(error)}
      ${explanation?.warnings?.map((warning) => html`<p class="notice warning">${warning}</p>`)}
      ${
        explanation &&
        html`<div class="padded path">
          <div class="step lit"><div>${soft("message for")}${addressLink(explanation.address)}</div></div>
          ${homeBranches(explanation, hops.data ?? []) ?? branches(explanation, hops.data ?? [])}
        </div>`
      }
    <//>
    ${explanation?.links && linksView(explanation.links)}
    ${can("operator") && address && html`<${TestMessage} key=${address} address=${address} properties=${properties} />`}`;
}
