// Numbers, times and routes as text.

const whole = new Intl.NumberFormat("en");
const short = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

/** @param {number} n */
export const count = (n) => whole.format(n);

/** @param {number} n */
export const compact = (n) => short.format(n < 10 ? Math.round(n * 10) / 10 : Math.round(n));

/** @param {number | undefined} perSecond */
export const rate = (perSecond, unit = "") => (perSecond ? `${compact(Math.max(perSecond, 0.1))}${unit}/s` : "");

/**
 * Returns the rate at which messages are sent to a route. route.rate also includes messages from a broker to passed receivers.
 * @param {{ rate: number, receiveRate?: number }} route
 */
export const sendRateOf = (route) => Math.max(0, route.rate - (route.receiveRate ?? 0));

/** @param {number} n @param {string} one @param {string} [many] */
export const plural = (n, one, many = `${one}s`) => `${count(n)} ${n === 1 ? one : many}`;

/** @param {number} n */
export function bytes(n) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(n, 1)) / 10));
  return `${Number((n / 1024 ** power).toPrecision(3))} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 100) return `${Math.round(seconds)} s`;
  if (seconds < 6000) return `${Math.round(seconds / 60)} min`;
  return seconds < 48 * 3600 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86400)} days`;
}

/** @param {string} time in RFC 3339 */
export function ago(time) {
  const seconds = (Date.now() - Date.parse(time)) / 1000;
  return seconds < 3 ? "now" : `${duration(seconds)} ago`;
}

/** @param {number} share from 0 to 1 */
export const percent = (share) => (share > 0 && share < 0.01 ? "<1%" : `${Math.round(share * 100)}%`);

/** @param {number} ms */
export const millis = (ms) => `${ms < 10 ? ms.toFixed(1) : Math.round(ms)} ms`;

/** @param {string | number} time */
export const clock = (time) => new Date(time).toLocaleTimeString("en-GB");

/**
 * Writes control characters as escapes, as a table file does. They would be invisible, or reverse the text after them.
 * @param {string} text
 */
export const visible = (text) =>
  text.replace(/[\p{Cc}\p{Bidi_Control}\u200b\ufeff]/gu, (c) =>
    c === "\n" ? "\\n" : `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );

/** Drops the white space around a text, unless it is the one that the form began with. @param {string} text @param {string} [initial] */
export const trimmed = (text, initial) => (text === initial ? text : text.trim());

/** The members of a listed route other than its optional columns. */
const NOT_COLUMNS = [
  ...["pattern", "address", "origin", "matched", "copied", "delivered", "released", "dropped", "lastUsed"],
  ...["outcomes", "rate", "receiveRate", "failureRate", "failing", "lastError", "lastErrorAt"],
  ...["role", "share", "downReason", "failedShare", "outlier", "outcomeMillis", "caused", "cluster"],
];

/** Returns the columns of a route that are not at their default. @param {Route} route */
export function columnsOf(route) {
  const isSet = (/** @type {string} */ name) => (name === "retry" ? route.retry !== undefined : route[name]);
  const names = Object.keys(route).filter(
    (name) => !NOT_COLUMNS.includes(name) && isSet(name) && !(name === "pick" && route.pick === "all"),
  );
  return Object.fromEntries(names.map((name) => [name, route[name]]));
}

/** Returns the columns of a route but its note, as a table file has them. @param {Route} route */
export const settings = (route) =>
  Object.entries(columnsOf(route))
    .filter(([name]) => name !== "note")
    .map(([name, value]) => (value === true ? name : visible(`${name}=${value}`)));

/** Returns a route's note. A move's note is JSON, so it is converted to readable text. @param {Route} route */
export function noteOf({ note = "", mode }) {
  const from = mode && note.match(/^move \{"from":"([^"]+)".*\}$/)?.[1];
  return visible(from ? `moving from ${from}` : note);
}

/** @param {Outbound} queue @returns {string[]} remarks on the queue's state */
export function backlog(queue) {
  return [
    queue.depth ? `${count(queue.depth)} waiting` : "",
    queue.slow ? "slow" : "",
    queue.stalledSeconds ? `stalled ${duration(queue.stalledSeconds)}` : "",
  ].filter(Boolean);
}
