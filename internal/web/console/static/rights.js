// What a user's lists allow. The router decides that, since it alone knows which names a pattern can match.
import { url, usePoll } from "./api.js";

/** Drains, sources and connections affect all users, so an edit list rules them out. @param {PageProps} props @param {Role} [role] */
export const mayAffectAll = ({ can, session }, role = "operator") => can(role) && !session.edit;

/**
 * Returns functions that report whether the user may edit and trace one of the patterns, and send test messages to it.
 * @param {PageProps} props @param {string[]} patterns
 */
export function useRights({ can, session }, patterns) {
  const isOperator = can("operator");
  const asked = JSON.stringify([...new Set(patterns)].sort());
  /** @type {import("./api.js").Polled<{ edit: string[], send: string[] }>} */
  const { data } = usePoll(isOperator && session.isLimited ? url("rights", { patterns: asked }) : null);
  return {
    mayEdit: (/** @type {string} */ pattern) => isOperator && (!session.edit || Boolean(data?.edit.includes(pattern))),
    maySend: (/** @type {string} */ pattern) => isOperator && (!session.isLimited || Boolean(data?.send.includes(pattern))),
  };
}
