// A name as the dialog sees it: a list of destinations, and one of three ways to choose among them.
import { sameRoute } from "./nameedit.js";

/**
 * @typedef {"all" | "any" | "first"} Choice the column pick of every destination
 * @typedef {{ key: number, address: string, percent: string, old?: Route }} Destination old is the route that it was read from
 */

/** The share of a new destination, in per cent. A new one among shares is usually a canary. */
const NEW_PERCENT = 5;

/** Optional and fallback routes are outside the choice, and stay as they are. @param {Route} route */
export const isDestination = (route) => !route.optional && !route.fallback;

/** @param {Route} route */
const orderOf = (route) => Number(route.order ?? 0);

/** @param {Route[]} routes @returns {string} why the three choices cannot express these routes, or "" */
export function obstacleOf(routes) {
  const group = routes.filter(isDestination);
  if (routes.some((r) => r.mode)) return "It has a link route.";
  if (group.some((r) => r.selector || r.when)) return "A route has a selector or a condition.";
  if (group.some((r) => r.pick !== group[0].pick)) return "Its routes form several groups.";
  if (group.some((r) => r.pick === "any" && orderOf(r) !== orderOf(group[0]))) return "It has both shares and standbys.";
  return "";
}

/** @param {number} percent */
const rounded = (percent) => Math.round(percent * 100) / 100;

/** @param {Destination[]} list @returns {Destination[]} those that have an address */
export const filled = (list) => list.filter((d) => d.address.trim() !== "");

/** @param {Destination[]} list */
export const totalOf = (list) => rounded(filled(list).reduce((sum, d) => sum + Number(d.percent), 0));

/**
 * Makes the shares add up to 100, by changing the first one. If the user has just typed that one, the second changes.
 * @param {Destination[]} list @param {number} [typedKey]
 */
export function balanced(list, typedKey) {
  const giver = filled(list).find((d) => d.key !== typedKey);
  const percent = rounded(Number(giver?.percent) + 100 - totalOf(list));
  return list.map((d) => (d === giver ? { ...d, percent: String(Math.max(0, percent)) } : d));
}

/** @param {Destination[]} list @returns {Destination[]} the list with one empty row at its end */
export function withEmptyRow(list) {
  if (list.at(-1)?.address === "") return list;
  return [...list, { key: Math.max(0, ...list.map((d) => d.key + 1)), address: "", percent: String(NEW_PERCENT) }];
}

/** @param {Route[]} routes @returns {Destination[]} */
export function destinationsOf(routes) {
  const group = routes.filter(isDestination);
  const hasWeights = group[0]?.pick === "any" && ["weighted", "hash"].includes(String(group[0].balance));
  const weightOf = (/** @type {Route} */ route) => (hasWeights && Number(route.weight)) || 1;
  const sum = group.reduce((total, route) => total + weightOf(route), 0);
  return balanced(group.map((old, key) => ({ key, old, address: old.address, percent: String(rounded((100 * weightOf(old)) / sum)) })));
}

/** @param {Destination[]} list */
const sharesOf = (list) => JSON.stringify(list.map((d) => [d.old?.address, Number(d.percent)]));

/**
 * Returns a function that gives the columns by which the group chooses a destination.
 * @param {Choice} choice @param {Destination[]} list @param {Route[]} current @returns {(d: Destination) => object}
 */
function groupColumns(choice, list, current) {
  const first = current.find(isDestination);
  if (choice !== "any") return () => ({ pick: choice, balance: undefined, weight: undefined, "hash-key": undefined });
  const wasShared = first?.pick === "any";
  if (wasShared && sharesOf(list) === sharesOf(destinationsOf(current))) return () => ({});
  const isHashed = wasShared && first.balance === "hash";
  const scale = list.every((d) => Number.isInteger(Number(d.percent))) ? 1 : 100; // A weight is a whole number.
  return (d) => ({
    pick: choice,
    balance: isHashed ? "hash" : "weighted",
    "hash-key": isHashed ? first["hash-key"] : undefined,
    weight: Math.round(Number(d.percent) * scale),
    order: first?.order, // A later order would make a standby.
  });
}

/**
 * Returns all routes of the name after the edit, in table order. A route keeps the columns that the dialog lacks.
 * @param {string} pattern @param {Choice} choice @param {Destination[]} destinations @param {Route[]} current @returns {Route[]}
 */
export function routesFor(pattern, choice, destinations, current) {
  const list = filled(destinations).filter((d) => choice !== "any" || Number(d.percent) > 0);
  const columnsFor = groupColumns(choice, list, current);
  // The destinations fill the places of the old ones that remain, and further ones follow the last place.
  const places = current.filter((route) => list.some((d) => d.old && sameRoute(route)(d.old)));
  const group = list.map((d, i) => {
    const old = d.old && current.find(sameRoute(d.old));
    const address = d.address === old?.address ? d.address : d.address.trim();
    const order = (places[i] ?? places.at(-1) ?? current.find(isDestination))?.order;
    return /** @type {Route} */ ({ ...old, pattern, address, order, ...columnsFor(d) });
  });
  const routesAt = (/** @type {Route} */ route) => {
    if (!isDestination(route)) return [route];
    const i = places.indexOf(route);
    return i < 0 ? [] : group.slice(i, route === places.at(-1) ? undefined : i + 1);
  };
  return [...(places.length ? [] : group), ...current.flatMap(routesAt)];
}
