// The ways in which hops are named.

/**
 * Returns an AMQP address with its login masked, and with its default scheme and port. Other addresses are returned unchanged.
 * @param {string} address
 */
export function normalise(address) {
  const [, scheme = "amqp", login, host, port, target = ""] =
    address.match(/^(?:(amqps?):\/\/)?([^/@]*@)?(\[.*?]|[^:/]+)(?::(\d+))?(\/.*)?$/is) ?? [];
  if (!host || address === "null") return address;
  return `${scheme}://${login ? "***@" : ""}${host}:${port ?? (scheme.toLowerCase() === "amqps" ? 5671 : 5672)}`.toLowerCase() + target;
}

/** Returns the hop that is dialled for an address, as the router names it. @param {string} address */
export const peerOf = (address) => normalise(address).split("/", 3).join("/");

/**
 * Returns the name that a peer gives itself, unless it is one that a library has made up: a UUID, another long run of random
 * characters, or a number such as 0.0.0.0.
 * @param {string} name
 */
export function readable(name) {
  const isRandom = /[0-9a-f]{8}-[0-9a-f]{4}-|[0-9a-f]{12}|(?=[a-z]*\d)[a-z0-9]{24}|[a-z]{32}/i.test(name);
  return isRandom || !/\p{L}/u.test(name) ? undefined : name;
}
