// State that several pages keep in the same way.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { messageOf, url, usePoll } from "./api.js";

/**
 * Returns a value once it has stopped changing, so that typing makes few requests.
 * @template T @param {T} value
 */
export function useSettled(value) {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), 250);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}

/**
 * Keeps a page's inputs in the URL, so that Back, a reload and a shared link restore them.
 * @param {string} page @param {Record<string, string>} inputs
 */
export function useInputsInURL(page, inputs) {
  const query = useSettled(String(new URLSearchParams(Object.entries(inputs).filter(([, value]) => value !== ""))));
  useEffect(() => {
    const isShown = location.hash ? location.hash.split("?")[0] === `#/${page}` : query !== "";
    if (isShown) history.replaceState(null, "", `#/${page}${query && `?${query}`}`);
  }, [query]);
}

/** Reports whether the screen is narrow enough for the phone layout in style.css. */
export function useNarrowScreen() {
  const query = useMemo(() => matchMedia("(max-width: 760px)"), []);
  const [isNarrow, setNarrow] = useState(query.matches);
  useEffect(() => {
    const follow = () => setNarrow(query.matches);
    query.addEventListener("change", follow);
    return () => query.removeEventListener("change", follow);
  }, []);
  return isNarrow;
}

/**
 * Returns how fast counters grow, per second, between the two latest polls.
 * @param {number} at the time of the latest poll @param {() => [string, number][]} read gives its counters by key
 */
export function useRates(at, read) {
  const previous = useRef({ at: 0, counts: /** @type {Map<string, number>} */ (new Map()), rates: new Map() });
  return useMemo(() => {
    const before = previous.current;
    if (at - before.at < 0.5 && before.counts.size) return before.rates; // Too short to measure.
    const counts = new Map(read());
    /** @type {Map<string, number>} */
    const rates = new Map();
    for (const [key, count] of counts) rates.set(key, Math.max(0, count - (before.counts.get(key) ?? count)) / (at - before.at));
    previous.current = { at, counts, rates };
    return rates;
  }, [at]);
}

/** A backlog grows if it is this much larger than at the oldest poll of the window. A message or two come and go at any queue. */
const LEAST_GROWTH = 3;
const GROWTH_SECONDS = 15;

/**
 * Returns the addresses whose backlog grows.
 * @param {number} at the time of the latest poll @param {[address: string, backlog: number | null][]} backlogs
 */
export function useGrowth(at, backlogs) {
  const polls = useRef(/** @type {{ at: number, backlogs: Map<string, number | null> }[]} */ ([]));
  return useMemo(() => {
    const recent = polls.current.filter((poll, i, all) => at - poll.at <= GROWTH_SECONDS || i === all.length - 1);
    polls.current = [...recent, { at, backlogs: new Map(backlogs) }];
    const earliest = (/** @type {string} */ address) => recent.map((poll) => poll.backlogs.get(address)).find((n) => typeof n === "number");
    const grown = backlogs.filter(([address, now]) => now !== null && now - (earliest(address) ?? now) >= LEAST_GROWTH);
    return new Set(grown.map(([address]) => address));
  }, [at]);
}

export const PAGE_SIZE = 50;

/**
 * Polls one page of a list that can be searched.
 * @template T @param {string} path @param {string} [initialSearch] @param {string} [sort] the order, if the list has several
 * @param {Record<string, Scalar>} [query] further parameters
 */
export function useListing(path, initialSearch = "", sort = "", query = {}) {
  const [search, setSearch] = useState(initialSearch);
  const settled = useSettled(search.trim());
  const [place, setPlace] = useState({ path, search: settled, sort, offset: 0 });
  const offset = place.path === path && place.search === settled && place.sort === sort ? place.offset : 0;
  const setOffset = (/** @type {number} */ to) => setPlace({ path, search: settled, sort, offset: to });
  /** @type {import("./api.js").Polled<T[]>} */
  const polled = usePoll(url(path, { ...query, search: settled, sort, offset, limit: PAGE_SIZE }));
  useEffect(() => {
    if (offset > 0 && offset >= polled.total) setOffset(Math.max(0, Math.ceil(polled.total / PAGE_SIZE) - 1) * PAGE_SIZE);
  }, [polled.at]);
  return { ...polled, search, setSearch, offset, setOffset };
}

/** Runs one action at a time, and keeps the reason of its failure. */
export function useAction() {
  const [state, setState] = useState({ busy: false, error: "" });
  const run = async (/** @type {() => Promise<unknown>} */ action) => {
    if (state.busy) return;
    setState({ busy: true, error: "" });
    try {
      await action();
      setState({ busy: false, error: "" });
    } catch (error) {
      setState({ busy: false, error: messageOf(error) });
    }
  };
  return { ...state, run };
}
