// Table cells for the rates, outcomes and errors of a route or a hop.
import { ago, count, millis, percent, rate, sendRateOf, visible } from "./format.js";
import { useRates } from "./hooks.js";
import { problemWord, reasonText, roleWord } from "./states.js";
import { chip, html, problemChip, soft } from "./ui.js";

/** @param {number} sent @param {number | undefined} received the rate to passed receivers; both are per second */
const rateCell = (sent, received) => [rate(sent), received ? html`<div class="note">${rate(received)} to receivers</div>` : null];

/** A route that is down has a rate while messages come for it, but delivers none. @param {Route} route */
export const routeRate = (route) =>
  route.role === "down" && route.rate > 0
    ? html`${rate(route.rate)}<div class="note">not delivered</div>`
    : rateCell(sendRateOf(route), route.receiveRate);

/** @param {Route} route @returns {boolean} whether the route has made copies, and none of them has an outcome */
const isUnanswered = ({ caused: c, cluster }) =>
  cluster ? Boolean(cluster.unanswered) : c !== undefined && c.accepted + c.failed + c.released + c.preSettled === 0;

/** Returns a function that draws the rate cell of a hop. @param {{ data?: Hop[], at: number }} hops */
export function useHopRate({ data = [], at }) {
  const sent = useRates(at, () => data.map((h) => [h.identity, h.copies - (h.received ?? 0)]));
  const received = useRates(at, () => data.map((h) => [h.identity, h.received ?? 0]));
  // The hop's own rate counts outcomes, which a passed message may not have.
  return (/** @type {Hop} */ h) => rateCell((h.passedLinks && sent.get(h.identity)) || h.rate, received.get(h.identity));
}

/** Shows how many copies were not accepted, by outcome, and how fast that grows. @param {Traffic} traffic */
export function failures({ outcomes: { rejected, released, modified }, failureRate }) {
  const lines = Object.entries({ rejected, released, modified }).filter(([, n]) => n > 0);
  if (lines.length === 0) return null;
  return html`<span class="failures">
    ${lines.map(([outcome, n]) => html`<span>${count(n)} ${outcome} </span>`)}${failureRate > 0 && html`<b>${rate(failureRate)}</b>`}
  </span>`;
}

/** @param {Traffic} traffic */
export const lastError = ({ lastError: text, lastErrorAt }) =>
  text && lastErrorAt && html`<div class="note">Last error (${ago(lastErrorAt)}): ${visible(text)}</div>`;

/**
 * Shows a route's role, and its problem if it has one. A route that is down without a problem is grey.
 * @param {Standing} route @param {Problem | undefined} problem
 */
export function roleChips(route, problem) {
  const { downReason } = route;
  const role = roleWord(route);
  const isAside = problem || ["standby", "fallback", "optional", "0%", "down", "drained"].includes(role ?? "");
  const isRepeat = (/** @type {string} */ word) => problem && word === problemWord(problem);
  const reason = downReason && downReason !== role && !isRepeat(downReason) && html`<div class="note">${reasonText(downReason)}</div>`;
  return [role && !isRepeat(role) && [chip(role, isAside ? "neutral" : "ok"), " "], problemChip(problem), reason];
}

/** @param {Route} route */
export const failedShareOf = ({ failedShare = 0 }) => failedShare > 0 && html`<b>${percent(failedShare)}</b>`;

/** Returns the columns that say how a route fares. @param {import("./directory.js").Directory} directory @returns {import("./ui.js").Column<Route>[]} */
export const routeColumns = (directory) => [
  ["Role", (r) => roleChips(r, directory.problemOfRoute(r))],
  ["Rate", routeRate, "number"],
  ["Failed", (r) => failedShareOf(r) || (r.rate > 0 && r.role !== "down" && !isUnanswered(r) && soft("0%")), "number"],
  ["Time to outcome", (r) => r.outcomeMillis && millis(r.outcomeMillis), "number"],
  ["Used", (r) => r.lastUsed && soft(ago(r.lastUsed)), "number"],
];

/** Names the members of a cluster whose figures some routes lack. @param {Route[] | undefined} routes */
export const missingMembers = (routes) =>
  Object.entries(routes?.[0]?.cluster?.absent ?? {}).map(
    ([member, absence]) =>
      html`<p class="notice warning" role="status">The member ${visible(member)} ${{ silent: "does not answer", "shut-down": "was shut down" }[absence] ?? `is ${absence}`}, so its figures are missing.</p>`,
  );
