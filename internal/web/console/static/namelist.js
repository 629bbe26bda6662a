// Lists of names: the table of the page Routes, and the suggestions of the overview.
import { url, usePoll, withClusterFigures } from "./api.js";
import { count, rate, visible } from "./format.js";
import { literalOf, namePlace } from "./places.js";
import { problemTone, roleWord } from "./states.js";
import { Card, chip, destinationLink, html, patternLink, problemChip, soft, table } from "./ui.js";

/** @typedef {import("./directory.js").Directory} Directory */

const SHOWN_DESTINATIONS = 4;
const SUGGESTIONS = 12;

/** @param {Route} route */
const isToReceivers = (route) => /^(link|member):/.test(route.origin);

/** Shows the routes of a name with their roles, and all its receivers as one entry. @param {ListedName} name @param {Directory} directory */
function destinationsView({ pattern, routes, hasMore }, directory) {
  const others = routes.filter((route) => !isToReceivers(route)).map(withClusterFigures);
  const more = others.length - SHOWN_DESTINATIONS;
  const line = (/** @type {Route} */ r) => html`<div>${destinationLink(r.address, directory.labelOf(r))} ${soft(roleWord(r))}</div>`;
  return [
    others.slice(0, SHOWN_DESTINATIONS).map(line),
    more > 0 && html`<div class="note">and ${hasMore ? "many" : count(more)} more</div>`,
    routes.some(isToReceivers) && html`<div>${visible(directory.labelOfReceivers(literalOf(pattern) ?? pattern))}</div>`,
  ];
}

/** Shows the worst state of a name's routes. @param {ListedName} name @param {Directory} directory */
function stateView({ pattern, routes }, directory) {
  const own = directory.problems.filter((p) => p.pattern === pattern);
  const problems = [
    ...routes.map((route) => directory.problemOfRoute(route)),
    directory.problemOfName(literalOf(pattern) ?? pattern),
    ...own,
  ];
  const worst = problems.find((p) => p && problemTone(p) === "error") ?? problems.find(Boolean);
  const words = routes.map(withClusterFigures).map(roleWord);
  const word = ["down", "drained"].find((w) => words.includes(w));
  return problemChip(worst) ?? (word ? chip(word, "neutral") : chip("ok"));
}

/** @param {ListedName[] | undefined} names @param {Directory} directory @param {string} empty @param {(route: Route) => Markup} badgeOf */
export const nameTable = (names, directory, empty, badgeOf) =>
  table(names, (name) => name.pattern, empty, [
    [
      "Name",
      (name) => [
        patternLink(name.pattern),
        literalOf(name.pattern) === undefined && [" ", soft("wildcard")],
        name.routes.map(badgeOf).find(Boolean),
      ],
      "wide",
    ],
    ["Destinations", (name) => destinationsView(name, directory), "wide"],
    ["Rate", (name) => rate(name.rate), "number"],
    ["State", (name) => stateView(name, directory)],
  ]);

/** @param {{ text: string, isRouted: boolean }} props isRouted says whether the picture has the way of text itself */
export function Suggestions({ text, isRouted }) {
  /** @type {import("./api.js").Polled<ListedName[]>} */
  const { data, total } = usePoll(url("names", { search: text, limit: SUGGESTIONS, local: true }));
  const all = total > SUGGESTIONS && html`<a href="#/routes?${new URLSearchParams({ search: text })}">All ${count(total)}</a>`;
  const none = !isRouted && html`<span class="soft">No name contains this text, and no route matches it.</span>`;
  return html`
    <${Card}><div class="toolbar suggestions" role="status">
      ${data?.length ? [soft("Names"), data.map((name) => patternLink(name.pattern))] : data && [none, html`<a href=${namePlace(text)}>Open ${visible(text)}</a>`]}${all}
    </div><//>`;
}
