// Adds the user and the host to the container ids of the survey, which many clients generate.
import { url, usePoll } from "./api.js";
import { readable } from "./hopnames.js";

/** Listing the connections takes the lock of each, so they are polled rarely. */
const PAUSE_FACTOR = 100;
const PAUSE_MS = 10_000;

/** Returns functions that name a client. Only a client that is connected to this router has an origin. */
export function useClientOrigins() {
  /** @type {import("./api.js").Polled<Connection[]>} */
  const { data = [] } = usePoll(url("connections", { limit: 1000 }), PAUSE_FACTOR, PAUSE_MS);
  const originOf = (/** @type {string} */ id) => {
    const c = data.find(({ container }) => container === id);
    return c && [c.brokerUser || c.user, c.remote.replace(/:\d+$/, "")].filter(Boolean).join("@");
  };
  return {
    labelOf: (/** @type {string} */ id) => (!readable(id) && originOf(id) ? `${originOf(id)} ${id.slice(-6)}` : id),
    titleOf: (/** @type {string} */ id) => (originOf(id) ? `${id}, of ${originOf(id)}` : id),
  };
}
