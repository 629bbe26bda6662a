import { useRef, useState } from "preact/hooks";
import { storeTable, url, usePoll } from "../api.js";
import { Review } from "../change.js";
import { ago, count, noteOf, visible } from "../format.js";
import { useAction, useInputsInURL, useListing } from "../hooks.js";
import { useHopFaults } from "../hopfaults.js";
import { NAME } from "../lookup.js";
import { isConfigured } from "../nameedit.js";
import { RouteForm } from "../routeform.js";
import { failedShareOf, failures, lastError, missingMembers, roleChip, routeRate } from "../traffic.js";
import { actions, addressLink, chip, code, failure, Heading, html, Listing, rowButton, soft, table, tags } from "../ui.js";

/** @param {Route} route */
export const routeKey = (route) => `${route.pattern}\n${route.address}\n${route.origin}`;

/** @param {Route} route */
const isFromFile = (route) => route.origin.startsWith("file:");

/** Each client that expects replies has such a route, routectl too. Only a search lists them. @param {Route} route */
const isReply = (route) => route.pattern.startsWith("$reply/") && !isConfigured(route);

/** @param {Route} route @param {Problem | undefined} fault the problem of the route's hop */
export function faultChip(route, fault) {
  if (fault) return html`<a href="#/hops" title=${fault.reason}>${chip(fault.state, fault.severity)}</a>`;
  return (route.failing || route.outlier) && chip("failing");
}

/** @param {Route} route @param {Problem | undefined} fault the problem of the route's hop */
const details = (route, fault) => html`
  <div class="address">${code(route.address)} ${faultChip(route, fault)}</div>
  ${tags(route)}
  ${route.note && html`<div class="note">${noteOf(route)}</div>`}
  ${lastError(route)}`;

/** Marks the link routes of a home, which would otherwise look unused. @param {Route} route @param {Status | undefined} status */
function homeChip(route, status) {
  const isHome = route.mode === "link" && status?.homes.some((home) => home.pattern === route.pattern);
  return isHome && html` <span title="A listener passes every link that no route claims to this broker.">${chip("home")}</span>`;
}

const ORDERS = new Map([
  ["", "Table order"],
  ["rate", "Rate"],
  ["failures", "Failures"],
]);

/** @param {string} sort @param {(sort: string) => void} setSort */
const orders = (sort, setSort) => html`
  <span class="actions" role="group" aria-label="Sort by">
    ${soft("Sort by")}
    ${[...ORDERS].map(([key, name]) => html`<button type="button" class="small" aria-pressed=${key === sort} onClick=${() => setSort(key)}>${name}</button>`)}
  </span>`;

/** @param {PageProps} props */
export function Routes({ can, status, query }) {
  const [sort, setSort] = useState([...ORDERS.keys()].find((key) => key === query.get("sort")) ?? "");
  /** @type {ReturnType<typeof useListing<Route>>} */
  const listed = useListing("routes", query.get("search") ?? "", sort, { receiveRate: true });
  const shown = listed.data?.filter((route) => listed.search || !isReply(route));
  const isOnePage = listed.total === listed.data?.length;
  const list = { ...listed, data: shown, total: shown && isOnePage ? shown.length : listed.total };
  useInputsInURL("routes", { search: list.search, sort });
  const faultOf = useHopFaults();
  const [dialog, setDialog] = useState(/** @type {Markup} */ (null));
  const picker = useRef(/** @type {HTMLInputElement | null} */ (null));
  const close = () => setDialog(null);
  const edit = (/** @type {Route | undefined} */ route) => setDialog(html`<${RouteForm} route=${route} onClose=${close} />`);
  const review = (/** @type {Proposal} */ proposal) =>
    setDialog(html`<${Review} proposal=${proposal} onCancel=${close} onDone=${close} />`);
  const remove = (/** @type {Route} */ { pattern, address, mode }) =>
    review({ title: "Delete this route?", method: "DELETE", path: "routes", body: { pattern, address, mode } });
  const load = (/** @type {{ currentTarget: HTMLInputElement }} */ { currentTarget }) => {
    const file = currentTarget.files?.[0];
    if (file) {
      const query = { source: file.name, strict: "true" };
      review({ title: `Replace the table with ${file.name}?`, method: "PUT", path: "table", query, body: file });
    }
    currentTarget.value = "";
  };
  const [omitted, setOmitted] = useState(/** @type {string[]} */ ([]));
  const storing = useAction();
  const store = () => storing.run(async () => setOmitted(await storeTable("table.routes")));
  // In a cluster, commands edit the shared table, which does not have the routes of a member's files.
  const members = usePoll(can("operator") && list.data?.some(isFromFile) ? url("cluster", { limit: 1 }) : null);
  const buttons = (/** @type {Route} */ r) => {
    if (members.total > 0 && isFromFile(r)) return soft("edit its file");
    return isConfigured(r) && [rowButton("Edit", r.pattern, () => edit(r)), rowButton("Delete", r.pattern, () => remove(r))];
  };
  return html`
    <${Heading} title="Routes" about="Counters run since a route was added, or the router started.">
      <button type="button" aria-disabled=${storing.busy} onClick=${store}>Store</button>
      ${
        can("operator") &&
        html`
          <input type="file" hidden ref=${picker} onChange=${load} />
          <button type="button" onClick=${() => picker.current?.click()}>Load a file</button>
          <button type="button" class="primary" onClick=${() => edit(undefined)}>Add route</button>`
      }
    <//>
    ${failure(storing.error)}
    ${missingMembers(list.data)}
    ${omitted.map((sentence) => html`<p class="notice warning" role="status">Stored, but ${visible(sentence)}.</p>`)}
    <${Listing} list=${list} what="routes" tools=${orders(sort, setSort)}>
      ${table(list.data, routeKey, list.search ? "No route contains this text." : "The table is empty.", [
        ["Pattern", (r) => [addressLink(r.pattern), homeChip(r, status)], "wide"],
        ["Address", (r) => details(r, faultOf(r.address)), "wide"],
        ["Role", roleChip],
        ["Origin", (r) => soft(r.origin)],
        ["Rate", routeRate, "number"],
        ["Matched", (r) => count(r.matched), "number"],
        ["Accepted", (r) => !NAME.test(r.address) && count(r.outcomes.accepted), "number"],
        ["Failed", (r) => (failedShareOf(r) || failures(r)) && [failedShareOf(r), failures(r)], "number"],
        ["Used", (r) => r.lastUsed && soft(ago(r.lastUsed)), "number"],
        ...actions(can("operator"), buttons),
      ])}
    <//>
    ${dialog}`;
}
