// The parts that pages are made of. Preact inserts every value as text, and nothing here uses innerHTML.
import htm from "htm";
import { h } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { count, settings, visible } from "./format.js";
import { PAGE_SIZE, useAction } from "./hooks.js";
import { destinationPlace, hopPlace, literalOf, namePlace, patternPlace } from "./places.js";
import { problemTone, problemWord, toneOf } from "./states.js";

export const html = htm.bind(h);

/** @param {{ title: string, about?: string, children?: Markup }} props the children are the page's actions */
export const Heading = ({ title, about, children }) => html`
  <header class="heading">
    <div><h1 id="title" tabindex="-1">${title}</h1>${about && html`<p>${about}</p>`}</div>
    <div class="actions">${children}</div>
  </header>`;

/** @param {{ title?: string, aside?: Markup, children: Markup }} props */
export const Card = ({ title, aside, children }) => html`
  <section class="card">
    ${title && html`<header><h2>${title}</h2><span class="aside">${aside}</span></header>`}
    ${children}
  </section>`;

/** @param {string} state @param {Tone} [tone] */
export const chip = (state, tone = toneOf(state)) => html`<span class="chip ${tone}">${state}</span>`;

/** @param {Problem | undefined} problem */
export const problemChip = (problem) => problem && chip(problemWord(problem), problemTone(problem));

/**
 * Shows a pattern or an address, which may wrap after a slash.
 * @param {string} text
 */
export const code = (text) =>
  html`<code>${
    text === ""
      ? '""'
      : visible(text)
          .split(/(?<=[^/]\/)(?!\/)/)
          .flatMap((part, i) => (i ? [html`<wbr />`, part] : part))
  }</code>`;

/** Links to the page of a name or a queue. @param {string} name */
export const addressLink = (name) => html`<a href=${namePlace(name)}>${code(name)}</a>`;

/** Links to the page of a pattern, and shows the name if it matches only one. @param {string} pattern */
export const patternLink = (pattern) => html`<a href=${patternPlace(pattern)}>${code(literalOf(pattern) ?? pattern)}</a>`;

/** Links to the page of a hop. @param {string} name @param {string} [text] */
export const hopLink = (name, text = name) => html`<a href=${hopPlace(name)}>${code(text)}</a>`;

/**
 * Shows the address of a route, as a link if it has a page.
 * @param {string} address @param {string} [label] what people call it; the address of receivers says nothing beside that
 */
export function destinationLink(address, label) {
  if (label && address.startsWith("link:")) return html`<span title=${address}>${visible(label)}</span>`;
  const href = destinationPlace(address);
  return [label && html`<b>${visible(label)}</b> `, href ? html`<a href=${href}>${code(address)}</a>` : code(address)];
}

/** Shows the columns of a route that are not at their default. @param {Route} route @param {string[]} [omitted] */
export function tags(route, omitted = []) {
  const texts = settings(route).filter((text) => !omitted.includes(text.split("=")[0]));
  return texts.length > 0 && html`<div class="tags">${texts.map((text) => html`<span>${text}</span>`)}</div>`;
}

/** @param {string} label @param {string} value @param {Markup} detail */
export const figure = (label, value, detail) =>
  html`<div class="card"><dt>${label}</dt><dd><b>${value}</b><span class="soft">${detail}</span></dd></div>`;

/** A plain text may be a peer's, so its control characters are spelled out. @param {Markup} text */
export const soft = (text) => text && html`<span class="soft">${typeof text === "string" ? visible(text) : text}</span>`;

/** @param {string | undefined} text */
export const failure = (text) => (text ? html`<p class="notice error" role="alert">${text}</p>` : null);

export const waitingNote = html`<span class="soft" role="status">Waiting for the router…</span>`;

/**
 * @template T
 * @typedef {[head: string, cell: (row: T) => Markup, kind?: "number" | "wide" | "actions"]} Column
 */

/**
 * Draws a table, which becomes a list of cards on a narrow screen.
 * @template T @param {T[] | undefined} rows @param {(row: T) => string | number} keyOf @param {string} empty @param {Column<T>[]} columns
 */
export function table(rows, keyOf, empty, columns) {
  if (!rows?.length) return html`<p class="empty">${rows ? empty : "Loading…"}</p>`;
  return html`
    <div class="scroll"><table>
      <thead><tr>${columns.map(([head, , kind]) => html`<th scope="col" class=${kind}>${head || html`<span class="unseen">Actions</span>`}</th>`)}</tr></thead>
      <tbody>
        ${rows.map((row) => html`<tr key=${keyOf(row)}>${columns.map(([head, cell, kind]) => html`<td class=${kind} data-head=${head}>${cell(row) || null}</td>`)}</tr>`)}
      </tbody>
    </table></div>`;
}

/**
 * Returns the column of a table's buttons, or none if the user may not press them.
 * @template T @param {boolean} allowed @param {(row: T) => Markup} cell @returns {Column<T>[]}
 */
export const actions = (allowed, cell) => (allowed ? [["", cell, "actions"]] : []);

/**
 * Returns a small button of a table's row. Its name for a screen reader includes the row's subject.
 * @param {string} verb @param {string} subject @param {() => void} onClick
 */
export const rowButton = (verb, subject, onClick) =>
  html`<button type="button" class="small" aria-label="${verb} ${subject}" onClick=${onClick}>${verb}</button>`;

/** @param {(text: string) => void} set @returns {(event: { currentTarget: HTMLInputElement }) => void} */
export const typed = (set) => (event) => set(event.currentTarget.value);

/**
 * Draws the search box, the table and the pager of a list from useListing.
 * @param {{ list: Omit<ReturnType<typeof import("./hooks.js").useListing>, "data">, what: string, title?: string, tools?: Markup, children: Markup }} props
 */
export function Listing({ list, what, title, tools, children }) {
  const { offset, total, setOffset } = list;
  const end = Math.min(offset + PAGE_SIZE, total);
  const pages = Math.ceil(total / PAGE_SIZE);
  const step = (/** @type {string} */ name, /** @type {number} */ to, /** @type {boolean} */ possible) =>
    html`<button type="button" class="small" aria-disabled=${!possible} onClick=${() => possible && setOffset(to)}>${name}</button>`;
  return html`
    <${Card} title=${title}>
      <div class="toolbar">
        <input type="search" aria-label="Search ${what}" placeholder="Search ${what}" value=${list.search} onInput=${typed(list.setSearch)} />
        ${tools}
        <span class="soft" role="status">${total > 0 && `${count(offset + 1)}–${count(end)} of ${count(total)}`}</span>
        ${
          pages > 1 &&
          html`<span class="actions">
            ${step("First", 0, offset > 0)} ${step("Previous", offset - PAGE_SIZE, offset > 0)}
            ${step("Next", end, end < total)} ${step("Last", (pages - 1) * PAGE_SIZE, end < total)}
          </span>`
        }
      </div>
      ${failure(list.error)}${children}
    <//>`;
}

/** These attributes make an input refuse a text that is only white space. */
export const NOT_BLANK = { pattern: String.raw`[\s\S]*\S[\s\S]*`, title: "This cannot be blank." };

/** @param {{ label: string, hint?: string, options?: string[], [attribute: string]: unknown }} props */
export function Field({ label, hint, options, ...input }) {
  const id = useId();
  const common = {
    id,
    "aria-describedby": hint && `${id}-hint`,
    ...(Boolean(input.required) && input.type !== "password" && NOT_BLANK),
    ...input,
  };
  return html`
    <div class="field ${input.type === "checkbox" ? "checkbox" : ""}">
      <label for=${id}>${label}</label>
      ${
        options
          ? html`<select ...${common}>${options.map((option) => html`<option value=${option}>${option || "default"}</option>`)}</select>`
          : html`<input autocomplete="off" autocapitalize="off" spellcheck=${false} ...${common} />`
      }
      ${hint && html`<small id="${id}-hint">${hint}</small>`}
    </div>`;
}

/** @param {(values: Record<string, string>) => unknown} handle @returns {(event: SubmitEvent) => void} */
export const submitted = (handle) => (event) => {
  event.preventDefault();
  const form = new FormData(/** @type {HTMLFormElement} */ (event.currentTarget));
  handle(Object.fromEntries([...form].map(([name, value]) => [name, String(value)])));
};

/** The second click of a double click may land on a button that the first has brought there. @param {MouseEvent} event */
function ignoreSecondClick(event) {
  if (event.detail < 2 || !(event.target instanceof Element && event.target.closest("footer"))) return;
  event.preventDefault();
  event.stopPropagation();
}

/**
 * Shows a modal dialog. The browser keeps the focus inside it, and restores the focus afterwards.
 * @param {{ title: string, onClose: () => void, children: Markup }} props
 */
export function Dialog({ title, onClose, children }) {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null));
  useLayoutEffect(() => {
    const element = dialog.current;
    element?.showModal();
    return () => element?.close();
  }, []);
  return html`<dialog ref=${dialog} aria-label=${title} onCancel=${onClose} onClickCapture=${ignoreSecondClick}><h2>${title}</h2>${children}</dialog>`;
}

/** @typedef {{ title: string, verb: string, action: (values: Record<string, string>) => Promise<unknown>, content: Markup }} Question */

/**
 * Asks for confirmation of an action. If the action fails, the dialog stays open and shows the reason.
 * @param {Question & { onClose: () => void }} props
 */
function Confirm({ title, verb, action, content, onClose }) {
  const { busy, error, run } = useAction();
  const leave = () => {
    if (busy) announce("The router has not answered yet, so this may still be applied.");
    onClose();
  };
  return html`
    <${Dialog} title=${title} onClose=${leave}>
      <form onSubmit=${submitted((values) => run(() => action(values).then(onClose)))}>
        ${content}${failure(error)}
        <footer>
          ${busy && waitingNote}
          <button type="button" onClick=${leave}>${busy || error ? "Close" : "Cancel"}</button>
          <button type="submit" class="primary" aria-disabled=${busy}>${verb}</button>
        </footer>
      </form>
    <//>`;
}

/** Returns a function that asks a Question, and the dialog that the page has to draw for it. */
export function useQuestion() {
  const [question, ask] = useState(/** @type {Question | undefined} */ (undefined));
  const close = () => ask((latest) => (latest === question ? undefined : latest)); // A late answer must not close the next question.
  return { ask, dialog: question && html`<${Confirm} ...${question} onClose=${close} />` };
}

/** @param {string} text is shown briefly, and announced by screen readers */
export const announce = (text) => document.dispatchEvent(new CustomEvent("announce", { detail: text }));
