// The URLs of the pages of names and hops.
import { peerOf } from "./hopfaults.js";
import { NAME } from "./lookup.js";

/** @param {string} name */
export const namePlace = (name) => `#/address?${new URLSearchParams({ name })}`;

/** @param {string} name */
export const hopPlace = (name) => `#/hop?${new URLSearchParams({ name })}`;

/** @param {string} address of a route @returns {string | undefined} the page of the name or the hop that it leads to, if there is one */
export function destinationPlace(address) {
  const isFixed = (/** @type {string} */ text) => !/\$\d/.test(text);
  if (NAME.test(address)) return isFixed(address) ? namePlace(address.replace(/^route:/, "")) : undefined;
  return /^amqps?:/.test(address) && isFixed(peerOf(address)) ? hopPlace(peerOf(address)) : undefined;
}
