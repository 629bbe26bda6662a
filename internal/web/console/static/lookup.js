// Explains an address, and the names that its routes lead to.
import { useEffect, useState } from "preact/hooks";
import { messageOf, request, url, withClusterFigures } from "./api.js";
import { useSettled } from "./hooks.js";

/** The schemes of hops that are looked up again. */
export const NAME = /^(route|event|topic|rpc|relay|web|comp|node):/;

const MAX_LOOKUPS = 30;

/**
 * @param {string} address @param {string} properties a JSON object, or nothing
 * @param {AbortSignal} signal @param {Set<string>} asked the names already looked up, since routes may form a loop
 * @returns {Promise<Explanation>}
 */
async function explain(address, properties, signal, asked) {
  asked.add(address);
  /** @type {Explanation} */
  const explanation = (await request("GET", url("explain", { address, properties, cluster: true }), { signal })).data;
  explanation.matches = explanation.matches.map((match) => (match.role ? withClusterFigures(match) : match));
  for (const match of explanation.matches) {
    const name = match.used && match.hop && NAME.test(match.hop) ? match.hop.replace(/^route:/, "") : "";
    if (name && !asked.has(name) && asked.size < MAX_LOOKUPS) match.inner = await explain(name, properties, signal, asked);
  }
  return explanation;
}

/**
 * Explains the typed address, and updates the explanation when the input, the table or the problems change.
 * @param {string} typedAddress @param {string} typedProperties @param {Status | undefined} status @param {Problem[]} problems
 */
export function useExplanation(typedAddress, typedProperties, status, problems) {
  const trouble = problems.map((p) => `${p.name} ${p.state}`).join();
  const [address, properties] = [useSettled(typedAddress), useSettled(typedProperties)];
  const [state, setState] = useState(/** @type {{ explanation?: Explanation, error?: string }} */ ({}));
  useEffect(() => {
    if (!address) return setState({});
    const controller = new AbortController();
    explain(address, properties, controller.signal, new Set()).then(
      (explanation) => setState({ explanation }),
      (error) => controller.signal.aborted || setState({ error: messageOf(error) }),
    );
    return () => controller.abort();
  }, [address, properties, status?.revision, status?.rows, trouble]);
  return state;
}
