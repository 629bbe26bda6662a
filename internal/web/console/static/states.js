// The one word and the one colour of each state. StateWord in internal/problem gives routectl the same words.

/** JSON tells these states of a hop apart. To an operator, they all mean that it is down. */
const DOWN_STATES = ["away", "failed", "refused", "unreachable", "standby-down"];

/** @param {string} kind the type of a problem or an entity @param {string} state as JSON has it */
export function stateWord(kind, state) {
  if (state === "outlier") return "failing";
  return state === "away" || (kind === "hop" && DOWN_STATES.includes(state)) ? "down" : state;
}

/** Tells a route that an operator has taken down from one that has failed, as routectl does. @param {Standing} route */
export const roleWord = ({ role, downReason }) => (downReason === "drained" ? downReason : role);

/** @type {[Tone, string[]][]} */
const TONES = [
  ["ok", ["ok", "up", "connected", "running", "accepted", "attached"]],
  ["warning", ["warning", "draining", "drained", "degraded", "waiting", "unrouted", "released", "modified", "unknown", "held"]],
  ["warning", ["joining", "stopping", "removed", "attaching", "moving", "skipped", "copied"]],
  ["error", ["down", "failing", "unreachable", "shut-down", "no-quorum", "diverged", "stalled", "silent", "blocked"]],
  ["error", ["error", "refused", "failed", "paused", "reconnecting", "unused", "rejected", "dropped", "alone", "lost"]],
];

/** @param {string} word the state of a hop, a source, a member or a message @returns {Tone} */
export const toneOf = (word) => TONES.find(([, words]) => words.includes(word.toLowerCase()))?.[0] ?? "neutral";

/** @param {Problem} problem */
export const problemWord = ({ type, state }) => stateWord(type, state);

/**
 * A problem has the colour of its severity. But a route that is down or failing is red even if other routes take its messages.
 * @param {Problem} problem @returns {Tone}
 */
export const problemTone = (problem) => (["down", "failing"].includes(problemWord(problem)) ? "error" : problem.severity);

const REASON_TEXTS = new Map([
  ["not wired", "no route"],
  ["handler gone", "route removed"],
  ["nobody reads", "no receiver"],
  ["unreachable", "no connection"],
]);

/** Spells out the values that the API gives as the reason of an unrouted address, or of a route that is down. @param {string} reason */
export const reasonText = (reason) => REASON_TEXTS.get(reason.toLowerCase()) ?? reason;
