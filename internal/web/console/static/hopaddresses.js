// Shows the addresses of a hop, and its state and connections over all of them.
import { plural, visible } from "./format.js";
import { stateWord } from "./states.js";
import { addressLink, chip, code, html, problemChip, soft } from "./ui.js";

/** @param {HopAddress} a @returns {boolean} false also for the passive backup of a pair */
const isMissed = (a) => a.state === "failing" || (a.expected && (a.state === "down" || a.state === "silent"));

/** Shows a hop's problem, or else its state. @param {Hop} hop @param {Problem | undefined} problem */
export function healthChip({ health, addresses = [] }, problem) {
  const works = health === "connected" || health === "idle";
  const word = works && addresses.length > 1 && addresses.some(isMissed) ? "degraded" : stateWord("hop", health);
  return problemChip(problem) ?? chip(word, word === "connected" ? "ok" : "neutral");
}

/** @param {Hop} hop */
export const connectionsOf = ({ addresses = [] }) =>
  plural(
    addresses.reduce((sum, a) => sum + a.connections, 0),
    "connection",
  );

/** @param {HopAddress} a */
const addressView = (a) => html`
  <div class="note" title=${visible(a.reason)}>
    ${code(a.address)} ${isMissed(a) ? chip(a.state, "error") : chip(a.state, a.state === "up" ? "ok" : "neutral")} ${soft(plural(a.connections, "connection"))}
  </div>`;

/** @param {Hop} hop */
export const addressesView = ({ addresses = [] }) => addresses.length > 1 && addresses.map(addressView);

/** Lists the names that wait at a hop which is a router, each with that router's reason. @param {Hop} hop */
export const waitsView = ({ waits = [] }) =>
  waits.map(({ name, reason }) => html`<div class="note">${addressLink(name)} waits: ${visible(reason)}</div>`);
