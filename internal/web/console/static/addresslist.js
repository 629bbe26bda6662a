// One page of the survey as a board, which the pages of addresses and of a hop share.
import { useEffect, useState } from "preact/hooks";
import { url, usePoll } from "./api.js";
import { Board, boardLegend } from "./board.js";
import { PAGE_SIZE, useSettled } from "./hooks.js";
import { html, Listing } from "./ui.js";

/** A move is watched for minutes, and may cost the router more than other pages do. */
const PAUSE_FACTOR = 50;

/** @param {Record<string, Scalar>} query @returns {import("./api.js").Polled<AddressMap>} */
export const useAddressMap = (query) => usePoll(url("addresses", query), PAUSE_FACTOR);

/** @param {string} initialSearch @param {Record<string, string>} filter */
export function useAddressList(initialSearch, filter) {
  const [search, setSearch] = useState(initialSearch);
  const query = { search: useSettled(search.trim()), ...filter };
  const key = JSON.stringify(query);
  const [place, setPlace] = useState({ key, offset: 0 });
  const offset = place.key === key ? place.offset : 0;
  const setOffset = (/** @type {number} */ to) => setPlace({ key, offset: to });
  const polled = useAddressMap({ ...query, offset, limit: PAGE_SIZE });
  useEffect(() => {
    if (offset > 0 && offset >= polled.total) setOffset(0);
  }, [polled.at]);
  return { ...polled, search, setSearch, offset, setOffset };
}

/** @returns {Problem[]} */
export const useProblems = () => /** @type {import("./api.js").Polled<Problem[]>} */ (usePoll(url("problems"))).data ?? [];

/** @param {{ list: ReturnType<typeof useAddressList>, problems: Problem[], title?: string, empty: Markup }} props */
export const AddressList = ({ list, problems, title, empty }) => html`
  <${Listing} list=${list} what="addresses and clients" title=${title} tools=${boardLegend}>
    ${
      list.data?.addresses.length
        ? html`<${Board} map=${list.data} at=${list.at} problems=${problems} pick=${list.setSearch} />`
        : html`<p class="empty">${list.data ? empty : "Loading…"}</p>`
    }
  <//>`;
