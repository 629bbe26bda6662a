// Shows one page of the address survey as a board. The address list and the hop page both use it.
import { useEffect, useState } from "preact/hooks";
import { url, usePoll } from "./api.js";
import { Board, boardLegend } from "./board.js";
import { PAGE_SIZE, useSettled } from "./hooks.js";
import { html, Listing } from "./ui.js";

/** Operators watch a move for only a few minutes, so this list may poll more often than other pages do. */
const PAUSE_FACTOR = 50;

/** Each request for backlogs opens a connection to every broker, so backlogs are polled rarely. */
const BACKLOG_PAUSE_MS = 10_000;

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
  const page = { ...query, offset, limit: PAGE_SIZE };
  const polled = useAddressMap(page);
  // Backlogs are requested separately, so that a slow broker does not delay the page. The backlogs of a move arrive with the page.
  const needsBacklogs = polled.data?.addresses.some((a) => !a.move || a.move.step === "done");
  /** @type {import("./api.js").Polled<AddressMap>} */
  const counted = usePoll(needsBacklogs ? url("addresses", { ...page, backlog: true }) : null, PAUSE_FACTOR, BACKLOG_PAUSE_MS);
  useEffect(() => {
    if (offset > 0 && offset >= polled.total) setOffset(0);
  }, [polled.at]);
  return { ...polled, counted: counted.data?.addresses ?? [], countedAt: counted.at, search, setSearch, offset, setOffset };
}

/** @param {{ list: ReturnType<typeof useAddressList>, problems: Problem[], title?: string, empty: Markup }} props */
export const AddressList = ({ list, problems, title, empty }) => html`
  <${Listing} list=${list} what="addresses and clients" title=${title} tools=${boardLegend}>
    ${
      list.data?.addresses.length
        ? html`<${Board} map=${list.data} counted=${list.counted} countedAt=${list.countedAt} at=${list.at} problems=${problems} pick=${list.setSearch} />`
        : html`<p class="empty">${list.data ? empty : "Loading…"}</p>`
    }
  <//>`;
