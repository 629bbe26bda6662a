// The list of what is wrong now.
import { count, reasonText, visible } from "./format.js";
import { hopPlace, namePlace } from "./places.js";
import { Card, chip, code, html } from "./ui.js";

/** Returns the addresses that the problem of a move, a transaction or an exchange names. @param {{ name: string }} problem */
export const addressesOf = ({ name }) => name.split(/, | and \d+ more$/);

/** @param {Problem} problem @returns {string} the page with the details */
function placeOf({ type, name, pattern }) {
  if (pattern) return namePlace(pattern);
  if (["configuration", "credentials", "certificate", "disk", "log"].includes(type)) return "#/health";
  if (type === "messages") return "#/routes?sort=failures";
  if (type === "home") return `#/routes?${new URLSearchParams({ search: name })}`;
  if (type === "unrouted") return `#/explain?${new URLSearchParams({ address: name })}`;
  if (type === "hop") return hopPlace(name);
  if (type === "address") return namePlace(name);
  if (["move", "transaction", "exchange"].includes(type)) return `#/addresses?${new URLSearchParams({ search: addressesOf({ name })[0] })}`;
  return { source: "#/sources", member: "#/cluster", file: "#/routes", route: "#/routes?sort=failures" }[type] ?? "#/connections";
}

/** The refusal of a table file may have routes and commands to paste. @param {Problem} problem */
const linesOf = ({ type, reason }) => (type === "file" ? reason.split("\n") : [reason]);

/** @param {{ problems?: Problem[], error?: string }} props */
export function Problems({ problems: latest, error }) {
  const problems = error ? undefined : latest;
  return html`
    <${Card} title="What is wrong now" aside=${problems?.length ? count(problems.length) : ""}>
      ${error && html`<p class="all-clear soft">Unknown. ${error}</p>`}
      ${problems?.length === 0 && html`<p class="all-clear soft">Nothing. No route, hop, source, member or receiver reports a problem.</p>`}
      <ul class="problems">
        ${problems?.map(
          (p) => html`
            <li class="is-${p.severity}">
              <div><a href=${placeOf(p)}>${code(p.name)}</a>${chip(p.type === p.state ? p.state : `${p.type} ${p.state}`, p.severity)}</div>
              ${p.members && p.type !== "member" && html`<p class="soft">At ${visible(p.members.join(", "))}</p>`}
              ${linesOf(p).map((line) => html`<p class="soft">${visible(reasonText(line))}</p>`)}
            </li>`,
        )}
      </ul>
    <//>`;
}
