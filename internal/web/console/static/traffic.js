// The cells that say how the copies of a route or a hop fare.
import { ago, count, rate, visible } from "./format.js";
import { html } from "./ui.js";

/** Shows how many copies were not accepted, by outcome, and how fast that grows. @param {Traffic} traffic */
export function failures({ outcomes: { rejected, released, modified }, failureRate }) {
  const lines = Object.entries({ rejected, released, modified }).filter(([, n]) => n > 0);
  if (lines.length === 0) return null;
  return html`<span class="failures ${failureRate ? "error" : ""}">
    ${lines.map(([outcome, n]) => html`<span>${count(n)} ${outcome} </span>`)}${failureRate > 0 && html`<b>${rate(failureRate)}</b>`}
  </span>`;
}

/** @param {Traffic} traffic */
export const lastError = ({ lastError: text, lastErrorAt, failing }) =>
  text && lastErrorAt && html`<div class="note ${failing ? "error" : ""}">Last error (${ago(lastErrorAt)}): ${visible(text)}</div>`;
