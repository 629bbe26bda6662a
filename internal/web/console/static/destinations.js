// A name as the dialog sees it: a list of destinations, and one of three ways to choose among them.
import { trimmed } from "./format.js";
import { sameRoute } from "./nameedit.js";

/**
 * @typedef {"all" | "any" | "first"} Choice the column pick of every destination
 * @typedef {{ key: number, address: string, percent: string, base: number, typed: number, old?: Route }} Destination
 *   old is the route that it was read from. base is the share that it keeps unless the sum needs another. typed orders the shares
 *   that the user has set, and is 0 for the others.
 */

/** The share of a new destination, in per cent. A new one among shares is usually a canary. */
const NEW_PERCENT = 5;

/** A share has at most four decimals, since a weight is a whole number of about a million at most. */
const SCALES = [1, 100, 10_000];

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
const rounded = (percent, scale = 10_000) => Math.round(percent * scale) / scale;

/** Returns a destination's address, without white space around one that was typed. @param {Destination} d */
export const addressOf = ({ address, old }) => trimmed(address, old?.address);

/** @param {Destination[]} list */
export const totalOf = (list) => rounded(list.reduce((sum, d) => sum + Number(d.percent), 0));

/**
 * Makes the shares add up to 100, by changing the largest one that the user has not typed, or else the one that was typed first.
 * The result follows from the bases, so neither a half-typed number nor a removal and an addition leave a trace.
 * @param {Destination[]} list
 */
function balanced(list) {
  const [giver] = list.toSorted((a, b) => a.typed - b.typed || b.base - a.base);
  const latest = Math.max(...list.map((d) => d.typed));
  const isFree = (/** @type {Destination} */ d) => d.typed === 0 || (d === giver && d.typed < latest);
  const sumOf = (/** @type {Destination[]} */ some) => some.reduce((sum, d) => sum + d.base, 0);
  const free = list.filter(isFree);
  const rest = rounded(100 - sumOf(list.filter((d) => !isFree(d))));
  const others = free.filter((d) => d !== giver);
  // If the largest share alone would have to give all that it has, the others shrink too, so that no route is lost.
  const factor = rest > 0 && rounded(sumOf(others)) >= rest ? rest / sumOf(free) : 1;
  const shareOf = (/** @type {Destination} */ d) => rounded(d.base * factor);
  const left = Math.max(0, rounded(rest - others.reduce((sum, d) => sum + shareOf(d), 0)));
  return list.map((d) => (isFree(d) ? { ...d, percent: String(d === giver ? left : shareOf(d)) } : d));
}

/** @param {Destination[]} list @param {Destination} changed @param {string} percent as the user has typed it */
export function withShare(list, changed, percent) {
  const typed = 1 + Math.max(...list.map((d) => d.typed));
  return balanced(list.map((d) => (d === changed ? { ...d, percent, base: Number(percent), typed } : d)));
}

/** @param {Route | undefined} route */
const hasWeight = (route) => route?.pick === "any" && ["weighted", "hash"].includes(String(route.balance));

/** @param {Destination} d @param {number} base @returns {Destination} */
const withBase = (d, base) => ({ ...d, percent: String(base), base, typed: 0 });

/** Gives the destinations the shares that follow from the weights of their routes. @param {Destination[]} list */
function withOwnShares(list) {
  const weightOf = (/** @type {Destination} */ { old }) => (hasWeight(old) && Number(old?.weight)) || 1;
  const sum = list.reduce((total, d) => total + weightOf(d), 0);
  const scale = list.some((d) => weightOf(d) < sum / 1000) ? 10_000 : 100;
  return list.map((d) => withBase(d, Math.max(rounded((100 * weightOf(d)) / sum, scale), 1 / scale)));
}

/** Reports whether the user has set shares. Until then, the routes keep their balance and their weights. @param {Destination[]} list */
export const hasSetShares = (list) => withOwnShares(list).some((d, i) => Number(d.percent) !== Number(list[i].percent));

/** @param {Route[]} routes @returns {Destination[]} */
export const destinationsOf = (routes) =>
  withOwnShares(routes.filter(isDestination).map((old, key) => ({ key, old, address: old.address, percent: "", base: 0, typed: 0 })));

/** @param {Destination[]} list @returns {Destination} the row in which the user types a further destination */
export const emptyRowOf = (list) => ({ key: Math.max(0, ...list.map((d) => d.key + 1)), address: "", percent: "", base: 0, typed: 0 });

/** A new destination is one more equal among hops that take turns, and otherwise a canary. @param {Destination[]} list @param {Destination} added */
export function withAdded(list, added) {
  const takeTurns = list.some(({ old }) => old?.pick === "any" && !hasWeight(old)) && !hasSetShares(list);
  if (takeTurns || list.length === 0) return withOwnShares([...list, added]);
  // What has been typed so far becomes the base, so that the new share comes from the largest one that the form shows.
  const shown = list.some((d) => d.typed) ? list.map((d) => withBase(d, Number(d.percent))) : list;
  return withShare([...shown, added], added, String(NEW_PERCENT));
}

/** Equal shares stay equal. @param {Destination[]} list @param {Destination} removed */
export function without(list, removed) {
  const rest = list.filter((d) => d !== removed);
  const areEqual = !hasSetShares(list) && list.every((d) => d.percent === removed.percent);
  if (rest.length === 1) return [withBase(rest[0], 100)];
  return areEqual ? withOwnShares(rest).map((d, i) => ({ ...d, base: rest[i].base })) : balanced(rest);
}

/**
 * Returns a function that gives the columns by which the group chooses a destination, as far as they change.
 * @param {Choice} choice @param {Destination[]} list @param {Route[]} current @returns {(d: Destination) => object}
 */
function groupColumns(choice, list, current) {
  const first = current.find(isDestination);
  const isSameChoice = first?.pick === choice;
  if (isSameChoice && (choice !== "any" || !hasSetShares(list))) {
    return (d) => (d.old ? {} : { pick: choice, balance: first.balance, "hash-key": first["hash-key"] });
  }
  if (choice !== "any") return () => ({ pick: choice, balance: undefined, weight: undefined, "hash-key": undefined });
  const isHashed = isSameChoice && first.balance === "hash";
  const scale = SCALES.find((x) => list.every((d) => rounded(Number(d.percent), x) === Number(d.percent))) ?? 10_000;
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
  const list = destinations.filter((d) => choice !== "any" || Number(d.percent) > 0);
  const columnsFor = groupColumns(choice, destinations, current);
  // The destinations fill the places of the old ones that remain, and further ones follow the last place.
  const places = current.filter((route) => list.some((d) => d.old && sameRoute(route)(d.old)));
  const group = list.map((d, i) => {
    const old = d.old && current.find(sameRoute(d.old));
    const order = (places[i] ?? places.at(-1) ?? current.find(isDestination))?.order;
    return /** @type {Route} */ ({ ...old, pattern, address: addressOf(d), order, ...columnsFor(d) });
  });
  const routesAt = (/** @type {Route} */ route) => {
    if (!isDestination(route)) return [route];
    const i = places.indexOf(route);
    return i < 0 ? [] : group.slice(i, route === places.at(-1) ? undefined : i + 1);
  };
  return [...(places.length ? [] : group), ...current.flatMap(routesAt)];
}
