// The list of what is wrong now.
import { count, duration, visible } from "./format.js";
import { hopPlace, literalOf, namePlace, patternOf, patternPlace } from "./places.js";
import { problemTone, problemWord } from "./states.js";
import { Card, chip, code, html, soft } from "./ui.js";

/** @param {Problem} problem @returns {string | undefined} the page with the details, if there are more than the reason */
function placeOf(problem) {
  const { type, name, pattern, addresses: [address] = [name] } = problem;
  if (pattern) return patternPlace(pattern);
  if (["configuration", "credentials", "certificate", "disk", "log", "memory", "component"].includes(type)) return undefined;
  if (type === "messages") return "#/routes?sort=failures";
  if (type === "home") return `#/routes?${new URLSearchParams({ search: name })}`;
  if (type === "hop") return name.startsWith("member:") ? "#/cluster" : hopPlace(name);
  if (["unrouted", "address", "receiver"].includes(type)) return namePlace(address);
  if (["move", "transaction", "exchange"].includes(type)) return `#/addresses?${new URLSearchParams({ search: address })}`;
  return { source: "#/sources", member: "#/cluster", peer: "#/cluster", file: "#/routes?view=all" }[type] ?? "#/connections";
}

/** A name whose routes lead to no receiver is unrouted too, but needs no further route. @param {Problem} problem */
export const lacksRoute = ({ type, hasRoute }) => type === "unrouted" && !hasRoute;

/** Returns one problem for each cause, as LinesOf in internal/problem does. @param {Problem[]} problems */
function foldCauses(problems) {
  /** @type {Map<string | Problem, Problem>} */
  const byCause = new Map();
  for (const p of problems) {
    if (!byCause.has(p.cause ?? p) || p.summary || p.also) byCause.set(p.cause ?? p, p);
  }
  return [...byCause.values()];
}

/** @param {Problem} p */
export const problemName = (p) => code(p.pattern ? `${literalOf(p.pattern) ?? p.pattern} → ${p.address}` : p.name);

/** @param {Problem} p */
export const membersOf = (p) => p.members && p.type !== "member" && `at ${visible(p.members.join(", "))}`;

/** Shows the facts of a problem. A peer has written its error, so that looks like a quotation. @param {Problem} p */
export const reasonView = (p) => [
  html`<p class="soft">${visible(p.reason)}</p>`,
  p.error && html`<p class="soft">Last error: <q>${code(p.error)}</q></p>`,
  p.details?.map((detail) => html`<p class="soft">${visible(detail)}</p>`),
  p.client && html`<p class="soft">Client: ${code(p.client)}</p>`,
  p.also && html`<p class="soft">Also ${visible(p.also)}</p>`,
];

/** @param {string} since */
function sinceView(since) {
  const seconds = Math.max(0, Date.now() - Date.parse(since)) / 1000;
  return html`<p class="soft">Since <time datetime=${since}>${new Date(since).toLocaleString()}</time> (${duration(seconds)})</p>`;
}

/** @param {Problem} p @param {string | undefined} receiver the name of the receiver that has it @param {boolean} hasLinks @param {boolean} canEdit */
function problemView(p, receiver, hasLinks, canEdit) {
  const href = hasLinks ? placeOf(p) : undefined;
  // The whole entry leads there, unless the user is selecting its text, or has clicked a link.
  const open = (/** @type {{ target: Element }} */ { target }) =>
    href && getSelection()?.isCollapsed && !target.closest("a") && location.assign(href);
  const name = problemName(p);
  const word = problemWord(p);
  const where = membersOf(p);
  return html`
    <li class="is-${problemTone(p)} ${href ? "leads" : ""}" onClick=${open}>
      ${p.summary && html`<p><b>${visible(p.summary)}</b></p>`}
      <div><span>${href ? html`<a href=${href}>${name}</a>` : name} ${soft([receiver && visible(receiver), where].filter(Boolean).join(" "))}</span>${chip(p.type === word ? word : `${p.type} ${word}`, problemTone(p))}</div>
      ${reasonView(p)}
      ${p.since && sinceView(p.since)}
      ${p.advice?.split("\n").map((line) => html`<p class="soft advice">${visible(line)}</p>`)}
      ${canEdit && lacksRoute(p) && html`<p><a class="button small" href="${href}&add">Add a route</a></p>`}
    </li>`;
}

/** @param {{ problems?: Problem[], directory?: import("./directory.js").Directory, error?: string, hasLinks?: boolean, mayEdit?: (pattern: string) => boolean }} props */
export function Problems({ problems: latest, directory, error, hasLinks = true, mayEdit = () => false }) {
  const problems = error || !latest ? undefined : foldCauses(latest);
  const omitted = problems?.reduce((sum, p) => sum + (p.omitted ?? 0), 0) ?? 0;
  return html`
    <${Card} title="What is wrong now" aside=${problems?.length ? count(problems.length + omitted) : ""}>
      ${!problems && html`<p class="all-clear soft">${error ? `Unknown. ${error}` : "Loading…"}</p>`}
      ${problems?.length === 0 && html`<p class="all-clear soft">Nothing. No route, hop, source or member has a problem.</p>`}
      <ul class="problems" tabindex=${hasLinks || !problems?.length ? undefined : 0}>${problems?.map((p) => problemView(p, directory?.receiverWith(p), hasLinks, mayEdit(patternOf(p.name))))}</ul>
      ${omitted > 0 && html`<p class="all-clear soft">And ${count(omitted)} more, left out here.</p>`}
    <//>`;
}
