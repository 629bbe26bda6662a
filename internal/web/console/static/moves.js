// How far a move has come. The router says that; see internal/move.
import { count, plural, visible } from "./format.js";
import { hopLink, html } from "./ui.js";

/** @type {[step: Step, meaning: string][]} */
export const STEPS = [
  ["check", "links are tried at the new broker"],
  ["senders", "senders leave the old broker"],
  ["empty", "receivers empty the old queue"],
  ["receivers", "receivers leave the old broker"],
  ["done", "all links have followed"],
];

/** Draws a step as a short track. @param {Step} step */
export function stepTrack(step) {
  const reached = STEPS.findIndex(([name]) => name === step);
  return html`
    <span class="track" aria-hidden="true">${STEPS.slice(0, -1).map((_, i) => html`<i class=${i < reached ? "past" : i === reached ? "now" : ""}></i>`)}</span>
    <span class=${step === "done" ? "ok" : ""}>${step}</span>`;
}

/** @param {{ from: string, to: string }} move */
export const moveTitle = ({ from, to }) => html`Move from ${hopLink(from)} to ${hopLink(to)}`;

/**
 * Sums up the addresses that move between two brokers. A step or a reason selects its addresses.
 * @param {{ move: MoveSummary, step: string, setStep: (step: string) => void, setSearch: (text: string) => void }} props
 */
export function MoveCard({ move, step, setStep, setSearch }) {
  const countOf = (/** @type {Step} */ name) => move.steps[name] ?? 0;
  const total = STEPS.reduce((sum, [name]) => sum + countOf(name), 0);
  return html`
    <section class="card move">
      <header>
        <h2>${moveTitle(move)}</h2>
        <span class="aside">${count(countOf("done"))} of ${plural(total, "address", "addresses")} done</span>
      </header>
      <div class="shares" aria-hidden="true">
        ${STEPS.toReversed().map(([name]) => countOf(name) > 0 && html`<i key=${name} class="at-${name}" style=${{ flexGrow: countOf(name) }}></i>`)}
      </div>
      <div class="steps">
        ${STEPS.map(
          ([name, meaning]) => html`
            <button type="button" class="at-${name} ${countOf(name) ? "" : "none"}" aria-pressed=${step === name} onClick=${() => setStep(step === name ? "" : name)}>
              <span>${name} <b>${count(countOf(name))}</b></span><small>${meaning}</small>
            </button>`,
        )}
      </div>
      ${move.refusals.map(
        ({ reason, addresses }) => html`
          <p class="notice error">
            The links of ${plural(addresses, "address", "addresses")} cannot move: ${visible(reason)}
            ${" "}<button type="button" class="small" onClick=${() => setSearch(reason)}>Show</button>
          </p>`,
      )}
    </section>`;
}
