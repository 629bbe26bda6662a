// The console's pages, and the menu and the tabs that lead to them.
import { url, usePoll } from "./api.js";
import { Addresses } from "./pages/addresses.js";
import { Cluster } from "./pages/cluster.js";
import { Connections } from "./pages/connections.js";
import { History } from "./pages/history.js";
import { HopDetails } from "./pages/hop.js";
import { Hops } from "./pages/hops.js";
import { Name } from "./pages/name.js";
import { Overview } from "./pages/overview.js";
import { Routes } from "./pages/routes.js";
import { Sources } from "./pages/sources.js";
import { html } from "./ui.js";

/**
 * @typedef {object} Page
 * @property {string} title in lower case, also the page's name in the URL
 * @property {(props: PageProps) => Markup} View
 * @property {Role} role
 * @property {string} section the pages of a section share an entry of the menu, and are its tabs
 * @property {boolean} [isUnlisted] only links lead to the page
 */

/** A router begins to use sources or a cluster rarely, so the menu asks rarely. */
const USE_PAUSE_MS = 15_000;

/** @param {PageProps["can"]} can @returns {Page[]} */
export function usePages(can) {
  const useHas = (/** @type {string} */ list) => usePoll(can("viewer") ? url(list, { limit: 1 }) : null, undefined, USE_PAUSE_MS).total > 0;
  const hasSources = useHas("sources");
  const hasCluster = useHas("cluster");
  const hasPeers = useHas("peers"); // The page of the cluster also lists linked routers and mesh peers.
  return [
    { title: "Overview", View: Overview, role: "none", section: "Overview" },
    { title: "Routes", View: Routes, role: "viewer", section: "Routes" },
    { title: "Address", View: Name, role: "viewer", section: "Routes", isUnlisted: true },
    { title: "Hops", View: Hops, role: "viewer", section: "Hops" },
    { title: "Addresses", View: Addresses, role: "viewer", section: "Hops" },
    { title: "Connections", View: Connections, role: "viewer", section: "Hops" },
    { title: "Hop", View: HopDetails, role: "viewer", section: "Hops", isUnlisted: true },
    { title: "History", View: History, role: "viewer", section: "History" },
    { title: "Sources", View: Sources, role: "viewer", section: hasSources ? "Sources" : "Hops" }, // The first source is added there.
    { title: "Cluster", View: Cluster, role: "viewer", section: "Cluster", isUnlisted: !hasCluster && !hasPeers },
  ];
}

/** @param {Page} page @param {boolean} isCurrent */
const pageLink = ({ title }, isCurrent) =>
  html`<a key=${title} href="#/${title.toLowerCase()}" aria-current=${isCurrent ? "page" : undefined}>${title}</a>`;

/** Links to the first page of each section. @param {{ listed: Page[], current?: Page }} props */
export function Menu({ listed, current }) {
  const entries = listed.filter((page) => page === listed.find(({ section }) => section === page.section));
  return html`<nav aria-label="Pages">${entries.map((page) => pageLink(page, page.section === current?.section))}</nav>`;
}

/** Links to the pages of the current section, if it has several. @param {{ listed: Page[], current?: Page }} props */
export function Tabs({ listed, current }) {
  const tabs = listed.filter((page) => page.section === current?.section);
  if (tabs.length < 2 || current?.isUnlisted) return null;
  return html`<div class="tabs" role="group" aria-label="Pages of this section">${tabs.map((page) => pageLink(page, page === current))}</div>`;
}
