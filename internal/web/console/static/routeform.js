// The form that adds or edits a route.
import { useState } from "preact/hooks";
import { request, url } from "./api.js";
import { Outdated, Review } from "./change.js";
import { Dialog, Field, html, submitted } from "./ui.js";

/** @typedef {{ name: string, label: string, hint?: string, options?: string[], type?: string, required?: boolean }} Input */

/** @type {Input[]} */
const MAIN = [
  {
    name: "pattern",
    label: "Pattern",
    hint: "* matches any text, and % any without a slash. Write \\* or \\% for the character.",
    required: true,
  },
  { name: "address", label: "Address", hint: "amqp://host:5672/queue, route:NAME or null", required: true },
  { name: "pick", label: "Pick", hint: "Which routes of the pattern get a copy", options: ["all", "any", "first"] },
  {
    name: "mode",
    label: "Mode",
    hint: "The default forwards messages; the others pass links to a broker",
    options: ["", "link", "link-senders", "link-standby"],
  },
  { name: "note", label: "Note" },
];

/** @type {Input[]} */
const MORE = [
  { name: "selector", label: "Selector", hint: "region = 'eu' AND amount > 1000" },
  { name: "when", label: "When", hint: 'Property("tier", "gold")' },
  { name: "balance", label: "Balance", options: ["", "least-busy", "round-robin", "weighted", "hash"] },
  { name: "weight", label: "Weight", type: "number" },
  { name: "hash-key", label: "Hash key" },
  { name: "order", label: "Order", type: "number" },
  { name: "timeout", label: "Timeout", hint: "Such as 30s or 2m" },
  { name: "retry", label: "Retry", type: "number" },
  { name: "dead-letter", label: "Dead letter" },
  { name: "name", label: "Name" },
  { name: "encode", label: "Encode", hint: "How captured text is written into the address", options: ["", "percent"] },
  { name: "capabilities", label: "Capabilities" },
  { name: "durability", label: "Durability", options: ["", "configuration", "unsettled-state"] },
  { name: "fallback", label: "Fallback", type: "checkbox" },
  { name: "optional", label: "Optional", type: "checkbox" },
  { name: "dynamic-host", label: "Dynamic host", type: "checkbox" },
];

/**
 * Returns a route's column as the form shows it. An empty string means the default.
 * @param {Route | undefined} route @param {string} name
 */
function textOf(route, name) {
  const value = route?.[name];
  return value === undefined || value === false || (name === "order" && value === 0) ? "" : String(value);
}

/** @param {Route | undefined} route @returns {Record<string, string>} */
const valuesOf = (route) => Object.fromEntries([...MAIN, ...MORE].map(({ name }) => [name, textOf(route, name)]));

/** @param {Route} route */
const isStandby = (route) => route.mode === "link-standby";

/** @param {Route} old @returns {Promise<Route>} the route as the table has it now */
async function readAgain(old) {
  const { pattern, address, origin } = old;
  /** @type {{ data: Route[] }} */
  const { data } = await request("GET", url("routes", { pattern, origin, search: address, local: true }));
  const current = data.find((route) => route.pattern === pattern && route.address === address && isStandby(route) === isStandby(old));
  if (!current) throw new Outdated("Somebody has deleted this route meanwhile, or changed its pattern or address.");
  return current;
}

/**
 * Returns the commands that make the edits to a route. Its other columns stay as they are.
 * @param {Route | undefined} old @param {Record<string, string>} edits
 */
function commandsFor(old, edits) {
  const values = { ...valuesOf(old), ...edits };
  const given = Object.fromEntries(Object.entries(values).filter(([, value]) => value !== ""));
  if (!old) return [{ operation: "add", ...given }];
  const { pattern, address } = old;
  const standby = isStandby(old) && { mode: old.mode }; // The mode distinguishes it from another route with the same address.
  if (values.pattern !== pattern || values.address !== address) {
    // Pattern and address identify a route, so changing either one replaces the route.
    return [
      { operation: "insert", before: pattern, anchorAddress: address, ...given },
      { operation: "delete", pattern, address, mode: old.mode },
    ];
  }
  const changed = [...MAIN, ...MORE].filter(({ name }) => values[name] !== textOf(old, name));
  const columns = Object.fromEntries(changed.map(({ name }) => [name, given[name] ?? null]));
  return changed.length ? [{ operation: "set", pattern, address, ...standby, ...columns }] : [];
}

/**
 * Without a route, the form adds one, to the pattern if given.
 * @param {{ route?: Route, pattern?: string, seen: number, onClose: () => void }} props seen is the revision that the page showed
 */
export function RouteForm({ route, pattern = "", seen, onClose }) {
  const [proposal, setProposal] = useState(/** @type {Proposal | undefined} */ (undefined));
  const [values, setValues] = useState(() => (route ? valuesOf(route) : { ...valuesOf(route), pattern }));
  const review = () => {
    // Only edited fields are sent. An input cannot represent every text, and other users may edit the other columns meanwhile.
    const typed = Object.entries(values).filter(([name, value]) => value !== textOf(route, name));
    const edits = Object.fromEntries(typed.map(([name, value]) => [name, value.trim()]));
    const body = async () => ({ ops: commandsFor(route && (await readAgain(route)), edits) });
    const warnings = typed
      .filter(([name, value]) => ["pattern", "address"].includes(name) && value !== edits[name])
      .map(([name]) => `The ${name} begins or ends with a space, and is read without it.`);
    setProposal({ title: "Review the change", method: "POST", path: "apply", body, warnings, seen });
  };
  const field = (/** @type {Input} */ input) => {
    const isFlag = input.type === "checkbox";
    const value = values[input.name] || (input.options?.[0] ?? "");
    const onInput = (/** @type {{ currentTarget: HTMLInputElement }} */ { currentTarget }) => {
      const text = isFlag && !currentTarget.checked ? "" : currentTarget.value;
      setValues((old) => ({ ...old, [input.name]: text }));
    };
    return html`<${Field} ...${input} ...${isFlag ? { value: "true", checked: value !== "" } : { value }} onInput=${onInput} />`;
  };
  return html`
    <${Dialog} title=${route ? "Edit route" : "Add a route"} onClose=${onClose}>
      <form onSubmit=${submitted(review)}>
        <div class="fields">${MAIN.map(field)}</div>
        <details open=${MORE.some(({ name }) => textOf(route, name))}>
          <summary>More columns</summary>
          <div class="fields">${MORE.map(field)}</div>
        </details>
        <footer>
          <button type="button" onClick=${onClose}>Cancel</button>
          <button type="submit" class="primary">Preview</button>
        </footer>
      </form>
    <//>
    ${proposal && html`<${Review} proposal=${proposal} onCancel=${() => setProposal(undefined)} onDone=${onClose} />`}`;
}
