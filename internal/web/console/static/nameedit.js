// Edits of one name: the commands that turn its routes into other routes, and leave all other names alone.
import { request, revisionOf, url } from "./api.js";
import { columnsOf } from "./format.js";

/** The largest page of routes that the API gives. */
export const MAX_ROUTES = 1000;

/** @param {Route} route @returns {boolean} false for a route that a connection or the router itself has made */
export const isConfigured = (route) => /^(operator$|cluster$|file:)/.test(route.origin);

/** A standby link route may have the address of another route. @param {Route} a @returns {(b: Route) => boolean} */
export const sameRoute = (a) => (b) => a.address === b.address && (a.mode === "link-standby") === (b.mode === "link-standby");

/**
 * Reads a name's routes, as the table has them now.
 * @param {string} pattern @returns {Promise<{ routes: Route[], attached: Route[], revision: number }>} routes are the configured ones
 */
export async function readRoutes(pattern) {
  const { data, headers } = await request("GET", url("routes", { pattern, limit: MAX_ROUTES, local: true }));
  if (Number(headers.get("X-Total-Count")) > data.length) throw new Error("This name has too many routes. Edit them in Routes.");
  const attached = data.filter((/** @type {Route} */ route) => !isConfigured(route) && route.address.startsWith("link:"));
  return { routes: data.filter(isConfigured), attached, revision: revisionOf(headers) };
}

/** @param {Route} route @returns {Record<string, unknown>} what identifies the route in a command */
const identityOf = ({ pattern, address, mode }) => ({ pattern, address, ...(mode === "link-standby" && { mode }) });

/** @param {Route} old @param {Route} route @returns {object[]} a command that sets the columns that differ, or none */
function setCommands(old, route) {
  const [before, after] = [columnsOf(old), columnsOf(route)];
  const changed = Object.keys({ ...before, ...after }).filter((name) => before[name] !== after[name]);
  const columns = Object.fromEntries(changed.map((name) => [name, after[name] ?? null]));
  return changed.length ? [{ operation: "set", ...identityOf(old), ...columns }] : [];
}

/**
 * Returns the commands for routes that change their order. Unlike a delete and an insert, replace-all moves a route, which keeps
 * its counters. It resets most columns, so those are set again.
 * @param {Route[]} current @param {Route[]} wanted @returns {object[]}
 */
function reorderCommands(current, wanted) {
  const reset = (/** @type {Route} */ route) => {
    const { note, name } = current.find(sameRoute(route)) ?? { note: undefined, name: undefined };
    const withoutColumns = { ...route, ...Object.fromEntries(Object.keys(columnsOf(route)).map((column) => [column, undefined])) };
    return { ...withoutColumns, pick: "all", order: current[0].order, note, name };
  };
  const replace = { operation: "replace-all", pattern: wanted[0].pattern, addresses: wanted.map((route) => route.address), pick: "all" };
  return [replace, ...wanted.flatMap((route) => setCommands(reset(route), route))];
}

/** @param {Route[]} current @param {Route[]} wanted both in table order @returns {object[]} */
function commandsFor(current, wanted) {
  const staying = wanted.flatMap((route) => current.find(sameRoute(route)) ?? []);
  if (staying.some((old, i) => current.indexOf(old) < current.indexOf(staying[i - 1]))) return reorderCommands(current, wanted);
  // New routes take the name's place in the table, so one old route has to last until they are inserted.
  const anchor = staying[0] ?? current[0];
  const remove = (/** @type {Route} */ { pattern, address, mode }) => ({ operation: "delete", pattern, address, mode });
  const insert = (/** @type {Route} */ route, /** @type {number} */ i) => {
    if (staying.some(sameRoute(route))) return [];
    const { pattern, address } = route;
    const neighbour = wanted[i - 1] ?? anchor;
    const place = neighbour && { [i > 0 ? "after" : "before"]: pattern, anchorAddress: neighbour.address };
    return { operation: place ? "insert" : "add", ...place, pattern, address, order: 0, ...columnsOf(route) };
  };
  return [
    ...current.filter((old) => old !== anchor && !staying.includes(old)).map(remove),
    ...staying.flatMap((old) => setCommands(old, wanted.find(sameRoute(old)) ?? old)), // A new route must agree with its group.
    ...wanted.flatMap(insert),
    ...(anchor && !staying.includes(anchor) ? [remove(anchor)] : []),
  ];
}

/**
 * Returns the proposal to give a name other routes, as one revision.
 * @param {string} title @param {string} pattern @param {number} seen
 * @param {(current: Route[]) => Route[] | Promise<Route[]>} routesFor is called for each preview, with the routes of that moment
 * @returns {Proposal}
 */
export function proposeRoutes(title, pattern, seen, routesFor) {
  const body = async () => {
    const { routes: current } = await readRoutes(pattern);
    return { ops: commandsFor(current, await routesFor(current)) };
  };
  return { title, method: "POST", path: "apply", body, seen };
}

/** @param {Route} route @param {number} seen */
export const proposeTakingOut = (route, seen) =>
  proposeRoutes("Take this route out?", route.pattern, seen, (current) => current.filter((other) => !sameRoute(route)(other)));
