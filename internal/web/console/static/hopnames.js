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

/** Matches the ids that libraries make up: a UUID, a long hexadecimal number, or go-amqp's 40 bytes in Base64. */
const GENERATED_ID = /[\da-fA-F]{8}-[\da-fA-F]{4}-|[\da-fA-F]{12}|^[\w-]{53}[AQgw]$/;

/** Returns the name that a peer gives itself, unless it is generated, or a number such as 0.0.0.0. @param {string} name */
export const readable = (name) => (GENERATED_ID.test(name) || !/\p{L}/u.test(name) ? undefined : name);
