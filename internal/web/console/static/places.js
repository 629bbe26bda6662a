// The URLs of the pages of names and hops.
import { peerOf } from "./hopnames.js";
import { NAME } from "./lookup.js";

/** Returns the pattern that matches only this name. @param {string} name */
export function patternOf(name) {
  if (name.startsWith("glob:")) return `glob:${name.replace(/[*?\\[\]{}]/g, "\\$&")}`;
  return name.startsWith("topic:") ? name : name.replace(/[*%\\]/g, "\\$&");
}

/** Returns the one name that a pattern matches, or nothing for a wildcard. @param {string} pattern */
export function literalOf(pattern) {
  if (pattern.startsWith("topic:")) return pattern.includes("*") ? undefined : pattern;
  const isWildcard = pattern.startsWith("glob:") || /[*%]/.test(pattern.replace(/\\[*%\\]/g, ""));
  return isWildcard ? undefined : pattern.replace(/\\([*%\\])/g, "$1");
}

/** @param {string} name */
export const namePlace = (name) => `#/address?${new URLSearchParams({ name })}`;

/** @param {string} pattern */
export const patternPlace = (pattern) =>
  literalOf(pattern) === pattern && patternOf(pattern) === pattern ? namePlace(pattern) : `#/address?${new URLSearchParams({ pattern })}`;

/** @param {string} name */
export const hopPlace = (name) => (name.startsWith("route:") ? namePlace(name.slice(6)) : `#/hop?${new URLSearchParams({ name })}`);

/** @param {string} address of a route @returns {string | undefined} the page of the name or the hop that it leads to, if there is one */
export function destinationPlace(address) {
  const isFixed = (/** @type {string} */ text) => !/\$\d/.test(text);
  if (NAME.test(address)) return isFixed(address) ? namePlace(address.replace(/^route:/, "")) : undefined;
  return /^amqps?:/.test(address) && isFixed(peerOf(address)) ? hopPlace(peerOf(address)) : undefined;
}

/** Returns the fragment for a link to a page that another has taken in, and any other fragment unchanged. @param {string} fragment */
export function currentPlace(fragment) {
  const [, page, text] = fragment.match(/^#\/(topology|health|explain|trace)\b\??(.*)$/) ?? [];
  const { address = "", pattern = "*", properties = "" } = Object.fromEntries(new URLSearchParams(text));
  if (page === "explain") return `#/address?${new URLSearchParams({ name: address, properties, first: page })}`;
  if (page === "trace") return `#/address?${new URLSearchParams({ pattern, first: page })}`;
  return page ? `#/overview${address && `?${new URLSearchParams({ address })}`}` : fragment;
}
