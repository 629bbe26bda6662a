// What is wrong with the hops, for the pages that show addresses.
import { url, usePoll } from "./api.js";

/**
 * Returns an AMQP address with its login masked, and with its default scheme and port. Other addresses stay.
 * @param {string} address
 */
function normalise(address) {
  const [, scheme = "amqp", login, host, port, target = ""] =
    address.match(/^(?:(amqps?):\/\/)?([^/@]*@)?(\[.*?]|[^:/]+)(?::(\d+))?(\/.*)?$/is) ?? [];
  if (!host || address === "null") return address;
  return `${scheme}://${login ? "***@" : ""}${host}:${port ?? (scheme.toLowerCase() === "amqps" ? 5671 : 5672)}`.toLowerCase() + target;
}

/** Returns a function that finds the problem of the hop to which an address leads. */
export function useHopFaults() {
  /** @type {import("./api.js").Polled<Problem[]>} */
  const { data = [] } = usePoll(url("problems"));
  return (/** @type {string} */ address) => {
    const wanted = normalise(address);
    const peer = wanted.split("/", 3).join("/");
    return data.find((p) => p.type === "hop" && [wanted, peer].includes(normalise(p.name)));
  };
}
