// The dialog that edits a name as a whole.
import { useId, useState } from "preact/hooks";
import { url, usePoll } from "./api.js";
import { Review } from "./change.js";
import { balanced, destinationsOf, filled, isDestination, obstacleOf, routesFor, totalOf, withEmptyRow } from "./destinations.js";
import { visible } from "./format.js";
import { proposeRoutes } from "./nameedit.js";
import { literalOf } from "./places.js";
import { RouteForm } from "./routeform.js";
import { actions, code, Dialog, failure, html, patternLink, rowButton, submitted, table, tags, typed } from "./ui.js";

/** @typedef {import("./destinations.js").Choice} Choice @typedef {import("./destinations.js").Destination} Destination */
/**
 * @typedef {{ pattern: string, routes: Route[], patterns: string[], onClose: () => void }} Props
 *   routes are the name's configured routes, and patterns the other patterns that route its messages
 */

/** @type {[Choice, string, string][]} */
const CHOICES = [
  ["all", "A copy to each", "Fan-out"],
  ["any", "Shares in per cent", "Canary or split"],
  ["first", "The first that is up", "Failover"],
];

/** Suggests the addresses of the busiest routes. @param {{ id: string }} props */
function KnownAddresses({ id }) {
  /** @type {import("./api.js").Polled<Route[]>} */
  const { data = [] } = usePoll(url("routes", { sort: "rate", limit: 100 }), undefined, 60_000);
  const addresses = new Set(data.map((r) => r.address).filter((address) => /^(amqps?|route):[^$*]*$/.test(address)));
  return html`<datalist id=${id}>${[...addresses].sort().map((address) => html`<option value=${address} />`)}</datalist>`;
}

/** @param {{ choice: Choice, list: Destination[], onChange: (list: Destination[]) => void }} props */
function DestinationList({ choice, list, onChange }) {
  const known = useId();
  const row = (/** @type {Destination} */ d, /** @type {number} */ i) => {
    const isNew = i === list.length - 1;
    const label = `destination ${i + 1}`;
    const setAddress = (/** @type {string} */ address) => onChange(balanced(list.with(i, { ...d, address })));
    const setPercent = (/** @type {string} */ percent) => onChange(balanced(list.with(i, { ...d, percent }), d.key));
    return html`
      <li key=${d.key}>
        ${choice === "first" && html`<span class="rank soft">${i + 1}.</span>`}
        <input class="destination" aria-label=${isNew ? "New destination" : `Destination ${i + 1}`} list=${known} autofocus=${isNew}
          placeholder="Add amqp://host:5672/queue, route:NAME or null" autocomplete="off" autocapitalize="off" spellcheck=${false}
          value=${d.address} onInput=${typed(setAddress)} />
        ${
          !isNew &&
          html`<span class="actions">
            ${choice === "any" && html`<input type="number" min="0" max="100" step="0.01" required aria-label="Share of ${label}" value=${d.percent} onInput=${typed(setPercent)} />%`}
            ${choice === "first" && i > 0 && rowButton("Move up", label, () => onChange(list.with(i - 1, d).with(i, list[i - 1])))}
            ${rowButton("Remove", label, () => onChange(balanced(list.toSpliced(i, 1))))}
          </span>`
        }
      </li>`;
  };
  return html`<ul class="destinations">${list.map(row)}</ul><${KnownAddresses} id=${known} />`;
}

/** @param {Choice} choice @param {Destination[]} list @param {Route[]} routes @returns {string} what is wrong with the input, or "" */
function mistakeOf(choice, list, routes) {
  const addresses = [...filled(list), ...routes.filter((r) => !isDestination(r))].map((d) => d.address.trim());
  const twice = addresses.find((address, i) => addresses.indexOf(address) !== i);
  if (twice) return `The name would have two routes to ${visible(twice)}. Give each destination once.`;
  if (choice === "any" && filled(list).length > 0 && totalOf(list) !== 100)
    return `The shares add up to ${totalOf(list)} %. Make them 100.`;
  return "";
}

/** Returns what the dialog shows of the routes, and would therefore overwrite. @param {Route[]} routes */
const outlineOf = (routes) =>
  JSON.stringify(routes.map((r) => [r.address, r.pick, r.balance, r.weight, r.order, isDestination(r), obstacleOf([r])]));

/** @param {string} pattern */
const otherPatternNotice = (pattern) => html`
  <p class="notice warning">
    The pattern ${patternLink(pattern)} also routes this name. The choice and the shares here do not cover its routes, which stay as they are.
  </p>`;

/** @param {Props} props */
function ChoiceDialog({ pattern, routes, patterns, onClose }) {
  const first = routes.find(isDestination);
  const [choice, setChoice] = useState(/** @type {Choice} */ (first?.pick ?? "all"));
  const [list, setList] = useState(() => withEmptyRow(destinationsOf(routes)));
  const [mistake, setMistake] = useState("");
  const [proposal, setProposal] = useState(/** @type {Proposal | undefined} */ (undefined));
  const wanted = (/** @type {Route[]} */ current) => {
    if (outlineOf(current) !== outlineOf(routes)) throw new Error("Somebody has changed this name meanwhile. Open the dialog again.");
    return routesFor(pattern, choice, list, current);
  };
  const review = () => {
    const found = mistakeOf(choice, list, routes);
    setMistake(found);
    if (!found) setProposal(proposeRoutes("Review the change", pattern, wanted));
  };
  const option = (/** @type {typeof CHOICES[number]} */ [value, label, use]) => html`
    <label>
      <input type="radio" name="choice" checked=${value === choice} onChange=${() => setChoice(value)} />
      <span><b>${label}</b> <small class="soft">${use}</small></span>
    </label>`;
  const isLeastBusy = choice === "any" && first?.pick === "any" && (first.balance ?? "least-busy") === "least-busy";
  return html`
    <${Dialog} title="Where does ${visible(literalOf(pattern) ?? pattern)} go?" onClose=${onClose}>
      <form onSubmit=${submitted(review)}>
        ${patterns.map(otherPatternNotice)}
        <div class="choices" role="radiogroup" aria-label="Who gets a message">${CHOICES.map(option)}</div>
        <h3>Destinations</h3>
        <${DestinationList} choice=${choice} list=${list} onChange=${(/** @type {Destination[]} */ next) => setList(withEmptyRow(next))} />
        ${choice === "any" && html`<p class="note">The first share takes up the rest. A share of 0 removes its destination.</p>`}
        ${isLeastBusy && html`<p class="note">Now the least busy hop gets each message. If you change a share, all shares become fixed.</p>`}
        ${routes.map((r) => !isDestination(r) && html`<p class="note">The ${r.fallback ? "fallback" : "optional"} route to ${code(r.address)} stays as it is.</p>`)}
        ${failure(mistake)}
        <footer>
          <button type="button" onClick=${onClose}>Cancel</button>
          <button type="submit" class="primary">Preview</button>
        </footer>
      </form>
    <//>
    ${proposal && html`<${Review} proposal=${proposal} onCancel=${() => setProposal(undefined)} onDone=${onClose} />`}`;
}

/** Offers the form of a single route. @param {Props & { obstacle: string }} props */
function RouteChooser({ pattern, routes, obstacle, onClose }) {
  const [form, setForm] = useState(/** @type {{ route?: Route } | undefined} */ (undefined));
  if (form) return html`<${RouteForm} route=${form.route} pattern=${pattern} onClose=${onClose} />`;
  return html`
    <${Dialog} title="Where does ${visible(literalOf(pattern) ?? pattern)} go?" onClose=${onClose}>
      <p>This name is more than a fan-out, shares or a failover. ${obstacle} Edit its routes one by one.</p>
      <div class="framed">${table(routes, (r) => `${r.address} ${r.mode}`, "", [
        ["Destination", (r) => [code(r.address), tags(r)], "wide"],
        ...actions(true, (/** @type {Route} */ route) => rowButton("Edit", route.address, () => setForm({ route }))),
      ])}</div>
      <footer>
        <button type="button" onClick=${onClose}>Cancel</button>
        <button type="button" onClick=${() => setForm({})}>Add route</button>
      </footer>
    <//>`;
}

/** @param {Props} props */
export function NameDialog(props) {
  const obstacle = obstacleOf(props.routes);
  return obstacle ? html`<${RouteChooser} ...${props} obstacle=${obstacle} />` : html`<${ChoiceDialog} ...${props} />`;
}
