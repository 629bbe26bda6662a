import { useState } from "preact/hooks";
import { AddressList, useAddressList } from "../addresslist.js";
import { useDirectory } from "../directory.js";
import { ago, plural, visible } from "../format.js";
import { useInputsInURL } from "../hooks.js";
import { moveCards } from "../moves.js";
import { Problems } from "../problems.js";
import { Heading, html } from "../ui.js";

const NONE_YET = html`No link has been passed to a broker yet. An address appears here when a client uses it by a link route, or at a listener with a home.
  ${" "}The messages that the router routes itself are in <a href="#/overview">Overview</a> and <a href="#/routes?sort=rate">Routes</a>, where each name leads to its page.`;

/** Returns warnings about data that is missing from the survey. @param {AddressMap} map */
export function gapsOf({ members, dropped }) {
  const silent = members.filter((m) => !m.answered && !m.shutDown).map((m) => visible(m.name));
  return [
    ...members.map((m) => m.shutDown && `The member ${visible(m.name)} was shut down, so it has no links.`),
    silent.length > 0 &&
      `The links at ${silent.join(", ")} are missing: ${silent.length > 1 ? "those members do" : "that member does"} not answer.`,
    dropped > 0 && `The survey is full, and has left an address out ${plural(dropped, "time")}.`,
  ].map((text) => text && html`<p class="notice warning">${text}</p>`);
}

/** @param {AddressMap} map */
function about({ surveyed, members, since }) {
  if (surveyed === 0) return "The queues and topics that clients use at a broker, through the router.";
  const where = members.length > 1 ? ` at ${members.length} members` : "";
  return `${plural(surveyed, "address", "addresses")} of passed links${where}. The survey began ${ago(since)}.`;
}

/** @param {PageProps} props */
export function Addresses({ query }) {
  const [step, setStep] = useState(query.get("step") ?? "");
  const list = useAddressList(query.get("search") ?? "", { step });
  useInputsInURL("addresses", { search: list.search, step });
  const { problems = [] } = useDirectory();
  const map = list.data;
  const isAtHop = (/** @type {Problem} */ p) => p.type === "hop" && map?.hops.some((h) => h.hop === p.name);
  const ours = problems.filter((p) => ["move", "transaction", "address", "exchange"].includes(p.type) || isAtHop(p));
  return html`
    <${Heading} title="Addresses" about=${map && about(map)}>
      ${step && html`<button type="button" onClick=${() => setStep("")}>Show all steps</button>`}
    <//>
    ${map && gapsOf(map)}
    ${ours.length > 0 && html`<${Problems} problems=${ours} />`}
    ${map && moveCards(map, { step, setStep, setSearch: list.setSearch })}
    <${AddressList} list=${list} problems=${problems} empty=${map?.surveyed ? "No address matches." : NONE_YET} />`;
}
