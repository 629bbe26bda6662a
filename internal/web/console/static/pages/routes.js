import { useRef, useState } from "preact/hooks";
import { storeTable, url, usePoll } from "../api.js";
import { Review } from "../change.js";
import { useDirectory } from "../directory.js";
import { ago, count, noteOf, visible } from "../format.js";
import { useAction, useInputsInURL, useListing } from "../hooks.js";
import { NAME } from "../lookup.js";
import { isConfigured } from "../nameedit.js";
import { nameTable } from "../namelist.js";
import { patternPlace } from "../places.js";
import { useRights } from "../rights.js";
import { RouteForm } from "../routeform.js";
import { failedShareOf, failures, lastError, missingMembers, roleChips, routeRate } from "../traffic.js";
import { actions, chip, code, failure, Heading, html, Listing, rowButton, soft, table, tags } from "../ui.js";

/** @param {Route} route */
export const routeKey = (route) => `${route.pattern}\n${route.address}\n${route.origin}`;

/** @param {Route} route */
const isFromFile = (route) => route.origin.startsWith("file:");

/** Each client that expects replies has such a route, routectl too. Only a search lists them. @param {Route} route */
const isReply = (route) => route.pattern.startsWith("$reply/") && !isConfigured(route);

/** @param {Route} route @param {string | undefined} label */
const details = (route, label) => html`
  <div class="address">${code(route.address)} ${soft(label && visible(label))}</div>
  ${tags(route)}
  ${route.note && html`<div class="note">${noteOf(route)}</div>`}
  ${lastError(route)}`;

/** Marks the link routes of a home, which would otherwise look unused. @param {Route} route @param {Status | undefined} status */
function homeChip(route, status) {
  const isHome = route.mode === "link" && status?.homes.some((home) => home.pattern === route.pattern);
  return isHome && html` <span title="A listener passes every link that no route claims to this broker.">${chip("home")}</span>`;
}

const NO_NAME = "No name contains this text. All routes also searches addresses, origins and notes.";
const VIEWS = { "": "Names", all: "All routes" };
const ORDERS = { "": "Table order", rate: "Rate", failures: "Failures" };

/** @param {string} label @param {Record<string, string>} options @param {string} chosen @param {(key: string) => void} choose */
const choice = (label, options, chosen, choose) => html`
  <span class="actions" role="group" aria-label=${label}>
    ${soft(label)}
    ${Object.entries(options).map(([key, name]) => html`<button type="button" class="small" aria-pressed=${key === chosen} onClick=${() => choose(key)}>${name}</button>`)}
  </span>`;

/** @param {PageProps} props */
export function Routes(props) {
  const { can, status, query } = props;
  const [view, setView] = useState(Object.keys(VIEWS).find((key) => key === query.get("view")) ?? "");
  const [sort, setSort] = useState(Object.keys(ORDERS).find((key) => key === query.get("sort")) ?? "");
  /** @type {ReturnType<typeof useListing<Route | ListedName>>} */
  const listed = useListing(view ? "routes" : "names", query.get("search") ?? "", sort, view ? { receiveRate: true } : {});
  // The entries of the other view stay until those of this one have arrived.
  const entries = listed.data?.every((entry) => "address" in entry === Boolean(view)) ? listed.data : undefined;
  const names = /** @type {ListedName[] | undefined} */ (view ? undefined : entries);
  const shown = /** @type {Route[] | undefined} */ (view ? entries : undefined)?.filter((route) => listed.search || !isReply(route));
  const isOnePage = listed.total === listed.data?.length;
  const list = { ...listed, data: shown, total: shown && isOnePage ? shown.length : listed.total };
  useInputsInURL("routes", { view, search: list.search, sort });
  const { directory } = useDirectory();
  const { mayEdit } = useRights(props, shown?.map((r) => r.pattern) ?? []);
  const mayEditAny = can("operator") && props.session.edit?.length !== 0;
  const [dialog, setDialog] = useState(/** @type {Markup} */ (null));
  const picker = useRef(/** @type {HTMLInputElement | null} */ (null));
  const seen = listed.revision;
  const seenAtPicking = useRef(/** @type {number | undefined} */ (undefined)); // The page goes on polling behind the file picker.
  const pick = () => {
    seenAtPicking.current = seen;
    picker.current?.click();
  };
  const close = () => setDialog(null);
  const edit = (/** @type {Route | undefined} */ route) => setDialog(html`<${RouteForm} route=${route} seen=${seen} onClose=${close} />`);
  const review = (/** @type {Proposal} */ proposal) =>
    setDialog(html`<${Review} proposal=${proposal} onCancel=${close} onDone=${close} />`);
  const remove = (/** @type {Route} */ { pattern, address, mode }) =>
    review({ title: "Delete this route?", method: "DELETE", path: "routes", body: { pattern, address, mode }, seen });
  const load = (/** @type {{ currentTarget: HTMLInputElement }} */ { currentTarget }) => {
    const file = currentTarget.files?.[0];
    if (file) {
      const query = { source: file.name, strict: "true" };
      const content = file.arrayBuffer().then((bytes) => new Blob([bytes])); // The file may change before Apply.
      const title = `Replace the table with ${file.name}?`;
      review({ title, method: "PUT", path: "table", query, body: () => content, seen: seenAtPicking.current ?? seen });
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
    return (
      isConfigured(r) &&
      mayEdit(r.pattern) && [rowButton("Edit", r.pattern, () => edit(r)), rowButton("Delete", r.pattern, () => remove(r))]
    );
  };
  /** @type {import("../ui.js").Column<Route>[]} */
  const columns = [
    [
      "Pattern",
      (r) => [
        html`<a href=${patternPlace(r.pattern)}>${code(r.pattern)}</a>`,
        homeChip(r, status),
        html`<div class="note">${r.origin}</div>`,
      ],
      "wide",
    ],
    ["Address", (r) => details(r, directory.labelOf(r)), "wide"],
    ["Role", (r) => roleChips(r, directory.problemOfRoute(r))],
    ["Rate", routeRate, "number"],
    ["Matched", (r) => count(r.matched), "number"],
    ["Accepted", (r) => !NAME.test(r.address) && count(r.outcomes.accepted), "number"],
    ["Failed", (r) => (failedShareOf(r) || failures(r)) && [failedShareOf(r), " ", failures(r)], "number"],
    ["Used", (r) => r.lastUsed && soft(ago(r.lastUsed)), "number"],
    ...actions(mayEditAny, buttons),
  ];
  return html`
    <${Heading} title="Routes" about=${view ? "Counters run since a route was added, or the router started." : "Open a name to change where it goes."}>
      <button type="button" aria-disabled=${storing.busy} onClick=${store}>Store</button>
      ${
        mayEditAny &&
        html`
          <input type="file" hidden ref=${picker} onChange=${load} />
          <button type="button" onClick=${pick}>Load a file</button>
          <button type="button" class="primary" onClick=${() => edit(undefined)}>Add route</button>`
      }
    <//>
    ${failure(storing.error)}
    ${missingMembers(list.data ?? names?.[0]?.routes)}
    ${omitted.map((sentence) => html`<p class="notice warning" role="status">Stored, but ${visible(sentence)}.</p>`)}
    <${Listing} list=${list} what=${view ? "routes" : "names"} tools=${[choice("Show", VIEWS, view, setView), choice("Sort by", ORDERS, sort, setSort)]}>
      ${
        view
          ? table(list.data, routeKey, list.search ? "No route contains this text." : "The table is empty.", columns)
          : nameTable(names, directory, list.search ? NO_NAME : "The table is empty.", (route) => homeChip(route, status))
      }
    <//>
    ${dialog}`;
}
