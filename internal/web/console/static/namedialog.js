// The dialog that edits a name as a whole.
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { request, url, usePoll } from "./api.js";
import { Outdated, Review } from "./change.js";
import {
  addressOf,
  destinationsOf,
  emptyRowOf,
  hasSetShares,
  isDestination,
  obstacleOf,
  routesFor,
  totalOf,
  withAdded,
  without,
  withShare,
} from "./destinations.js";
import { visible } from "./format.js";
import { proposeRoutes } from "./nameedit.js";
import { literalOf } from "./places.js";
import { RouteForm } from "./routeform.js";
import { actions, code, Dialog, failure, html, patternLink, rowButton, submitted, table, tags, typed } from "./ui.js";

/** @typedef {import("./destinations.js").Choice} Choice @typedef {import("./destinations.js").Destination} Destination */
/**
 * @typedef {{ pattern: string, routes: Route[], attached: Route[], revision: number, patterns: string[], onClose: () => void }} Props
 *   routes are the name's configured routes at the revision, attached are those of its receivers, and patterns the other patterns
 *   that route its messages
 */

/** @type {[Choice, string, string][]} */
const CHOICES = [
  ["all", "A copy to each", "Fan-out"],
  ["any", "Shares in per cent", "Canary or split"],
  ["first", "The first that is up", "Failover"],
];

/** Suggests the addresses of the busiest routes, and the other names that have receivers. @param {{ id: string, pattern: string }} props */
function KnownAddresses({ id, pattern }) {
  /** @type {import("./api.js").Polled<Route[]>} */
  const { data = [] } = usePoll(url("routes", { sort: "rate", limit: 100 }), undefined, 60_000);
  const names = data.filter((r) => r.address.startsWith("link:") && r.pattern !== pattern).flatMap((r) => literalOf(r.pattern) ?? []);
  const all = [...data.map((r) => r.address), ...names.map((name) => `route:${name}`)];
  const addresses = new Set(all.filter((address) => /^(amqps?|route):[^$*]*$/.test(address)));
  return html`<datalist id=${id}>${[...addresses].sort().map((address) => html`<option value=${address} />`)}</datalist>`;
}

/** @param {{ pattern: string, choice: Choice, list: Destination[], onChange: (list: Destination[]) => void }} props */
function DestinationList({ pattern, choice, list, onChange }) {
  const known = useId();
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  const [focused, setFocused] = useState(/** @type {{ row: number, selector: string } | undefined} */ (undefined));
  useLayoutEffect(() => {
    if (focused) /** @type {HTMLElement | undefined} */ (element.current?.children[focused.row].querySelector(focused.selector))?.focus();
  }, [focused]);
  const row = (/** @type {Destination} */ d, /** @type {number} */ i) => {
    const isNew = i === list.length;
    const label = `destination ${i + 1}`;
    const setAddress = (/** @type {string} */ address) =>
      onChange(isNew ? withAdded(list, { ...d, address }) : list.with(i, { ...d, address }));
    const setPercent = (/** @type {string} */ percent) => onChange(withShare(list, d, percent));
    const moveUp = () => {
      onChange(list.with(i - 1, d).with(i, list[i - 1]));
      setFocused({ row: i - 1, selector: i > 1 ? "button" : "input" }); // The first row has no such button.
    };
    const remove = () => {
      onChange(without(list, d));
      setFocused({ row: i, selector: "input" });
    };
    return html`
      <li key=${d.key}>
        ${choice === "first" && html`<span class="rank soft">${i + 1}.</span>`}
        <input class="destination" aria-label=${isNew ? "New destination" : `Destination ${i + 1}`} list=${known} autofocus=${isNew}
          placeholder="Add amqp://host:5672/queue, route:NAME or null" autocomplete="off" autocapitalize="off" spellcheck=${false}
          value=${d.address} onInput=${typed(setAddress)} />
        ${
          !isNew &&
          html`<span class="actions">
            ${choice === "any" && html`<input type="number" min="0" max="100" step="0.0001" required aria-label="Share of ${label}" value=${d.percent} onInput=${typed(setPercent)} />%`}
            ${choice === "first" && i > 0 && rowButton("Move up", label, moveUp)}
            ${rowButton("Remove", label, remove)}
          </span>`
        }
      </li>`;
  };
  return html`<ul class="destinations" ref=${element}>${[...list, emptyRowOf(list)].map(row)}</ul><${KnownAddresses} id=${known} pattern=${pattern} />`;
}

/** @param {Choice} choice @param {Destination[]} list @param {Route[]} routes @returns {string} what is wrong with the input, or "" */
function mistakeOf(choice, list, routes) {
  const addresses = [...list.map(addressOf), ...routes.filter((r) => !isDestination(r)).map((r) => r.address)];
  if (addresses.includes("")) return `Destination ${addresses.indexOf("") + 1} is blank. Type an address, or remove it.`;
  const twice = addresses.find((address, i) => addresses.indexOf(address) !== i);
  if (twice) return `The name would have two routes to ${visible(twice)}. Give each destination once.`;
  if (choice === "any" && hasSetShares(list) && totalOf(list) !== 100) return `The shares add up to ${totalOf(list)} %. Make them 100.`;
  return "";
}

/** Returns what the dialog shows of the routes, and would therefore overwrite. @param {Route[]} routes */
const outlineOf = (routes) =>
  JSON.stringify(routes.map((r) => [r.address, r.pick, r.balance, r.weight, r.order, isDestination(r), obstacleOf([r])]));

/** @param {string} pattern */
async function outdatedError(pattern) {
  /** @type {{ data: NameRevision[] }} */
  const { data } = await request("GET", url("history", { pattern, limit: 1 }));
  const last = data.map(
    (change) => ` The last change is by ${change.user || change.from}: ${change.summaries[0]?.text ?? change.command}.`,
  );
  return new Outdated(visible(`Somebody has changed this name meanwhile.${last} Open the dialog again.`));
}

/** @param {string} pattern */
const otherPatternNotice = (pattern) => html`
  <p class="notice warning">
    The pattern ${patternLink(pattern)} also routes this name. The choice and the shares here do not cover its routes, which stay as they are.
  </p>`;

/** Says that the name has receivers of its own, which the dialog does not list. @param {Route[]} attached */
function attachedNotice(attached) {
  const required = attached.filter((r) => !r.optional);
  if (required.some((r) => r.pick === "any"))
    return html`<p class="notice warning">
      Workers are attached to this name, and share its messages. The router refuses a split, a copy or a failover beside them. For
      those, attach the workers to another name, and give ${code("route:THAT-NAME")} as a destination.
    </p>`;
  return required.length > 0 && html`<p class="note">The receivers that are attached to this name go on getting its messages.</p>`;
}

/** @param {Props} props */
function ChoiceDialog({ pattern, routes, attached, revision, patterns, onClose }) {
  const first = routes.find(isDestination);
  const [choice, setChoice] = useState(/** @type {Choice} */ (first?.pick ?? "all"));
  const [list, setList] = useState(() => destinationsOf(routes));
  const [mistake, setMistake] = useState("");
  const [proposal, setProposal] = useState(/** @type {Proposal | undefined} */ (undefined));
  const wanted = async (/** @type {Route[]} */ current) => {
    if (outlineOf(current) !== outlineOf(routes)) throw await outdatedError(pattern);
    return routesFor(pattern, choice, list, current);
  };
  const review = () => {
    const found = mistakeOf(choice, list, routes);
    setMistake(found);
    if (!found) setProposal(proposeRoutes("Review the change", pattern, revision, wanted));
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
        ${attachedNotice(attached)}${patterns.map(otherPatternNotice)}
        <div class="choices" role="radiogroup" aria-label="Who gets a message">${CHOICES.map(option)}</div>
        <h3>Destinations</h3>
        <${DestinationList} pattern=${pattern} choice=${choice} list=${list} onChange=${setList} />
        ${choice === "any" && html`<p class="note">The largest share that you have not typed takes up the rest. A share of 0 removes its destination.</p>`}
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
function RouteChooser({ pattern, routes, revision, obstacle, onClose }) {
  const [form, setForm] = useState(/** @type {{ route?: Route } | undefined} */ (undefined));
  if (form) return html`<${RouteForm} route=${form.route} pattern=${pattern} seen=${revision} onClose=${onClose} />`;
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
