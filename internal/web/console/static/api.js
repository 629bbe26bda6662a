// The console's side of the HTTP API: requests, polling and streams.
import { useEffect, useState } from "preact/hooks";

/** Fires "changed" after a write, and "unauthorized" when a request needs a login. */
export const bus = new EventTarget();

export class Refusal extends Error {
  /** @param {number} status @param {string} text @param {boolean} [undoesMove] the change would undo a move, and needs force */
  constructor(status, text, undoesMove = false) {
    super(text);
    this.status = status;
    this.undoesMove = undoesMove;
  }
}

/** A request has no answer, or one that does not say what became of it. A write may have been applied. */
export class NoAnswer extends Error {}

/** A proxy gives these statuses when it has lost the router, and a cluster gives 504 for an edit that it cannot confirm. */
const UNDECIDED = [502, 504];

const ANSWER_MS = 10_000;

/** This timeout is for requests that carry or rehearse a whole table, or that wait for a receiver. */
export const LONG_MS = 300_000;

/**
 * Returns the URL of an endpoint, or of a page if the path begins with a slash. Empty parameters are left out.
 * @param {string} path @param {Record<string, Scalar>} [query]
 */
export function url(path, query = {}) {
  const given = Object.entries(query).filter(([, value]) => value !== "");
  const search = new URLSearchParams(given.map(([name, value]) => [name, String(value)]));
  return `${path.startsWith("/") ? "" : "/api/v1/"}${path}${given.length ? `?${search}` : ""}`;
}

/** @typedef {{ body?: object | Blob, ifMatch?: string, signal?: AbortSignal, timeout?: number }} Options timeout is in ms */

/** @param {string} method @param {string} target */
const isWrite = (method, target) => method !== "GET" && !target.includes("dryRun=");

/**
 * Makes a request, and returns what read makes of the response. The timeout covers the body too.
 * @template T @param {string} method @param {string} target @param {Options} options @param {(response: Response) => Promise<T>} read
 */
async function send(method, target, { body, ifMatch, signal, timeout = ANSWER_MS }, read) {
  // X-Requested-With suppresses the browser's own login dialog.
  const headers = new Headers({ Accept: "application/json", "X-Requested-With": "fetch" });
  if (body) headers.set("Content-Type", body instanceof Blob ? "text/vnd.fingerpost.routes" : "application/json");
  if (ifMatch) headers.set("If-Match", ifMatch);
  const content = body instanceof Blob ? body : body && JSON.stringify(body);
  const signals = [signal ?? [], Number.isFinite(timeout) ? AbortSignal.timeout(timeout) : []].flat();
  try {
    // The URL is absolute, since a relative URL would inherit any password in the page's own URL.
    const response = await fetch(location.origin + target, { method, headers, body: content, signal: AbortSignal.any(signals) });
    if (response.ok) return await read(response);
    if (response.status === 401) bus.dispatchEvent(new Event("unauthorized"));
    const isJSON = response.headers.get("Content-Type") === "application/json";
    const { error, undoesMove } = isJSON ? await response.json() : { error: await response.text(), undoesMove: false };
    if (!UNDECIDED.includes(response.status)) throw new Refusal(response.status, error, undoesMove);
  } catch (error) {
    if (error instanceof Refusal || signal?.aborted) throw error;
  }
  const mayBeApplied = isWrite(method, target) && target !== url("session");
  throw new NoAnswer(mayBeApplied ? "The router's answer is missing, so this may have been applied." : "The router does not answer.");
}

/**
 * Makes a request, and throws a Refusal or a NoAnswer unless it succeeds.
 * @param {string} method @param {string} target @param {Options} [options]
 */
export async function request(method, target, options = {}) {
  const answer = await send(method, target, options, async (response) => ({
    data: response.status === 204 ? undefined : await response.json(),
    headers: response.headers,
  }));
  if (isWrite(method, target)) bus.dispatchEvent(new Event("changed"));
  return answer;
}

/**
 * Saves the table in a file.
 * @param {string} name @returns {Promise<string[]>} a sentence for each kind of thing that the file lacks
 */
export async function storeTable(name) {
  const read = async (/** @type {Response} */ response) => ({ table: await response.blob(), headers: response.headers });
  const { table, headers } = await send("GET", url("table", { format: "arrow" }), { timeout: LONG_MS }, read);
  const href = URL.createObjectURL(new Blob([table], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  URL.revokeObjectURL(href);
  return headers.get("X-Omitted")?.split(/, */).map(decodeURIComponent) ?? [];
}

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

const POLL_MS = 2000;
const SLOWEST_POLL_MS = 120_000;

// The pause after a poll is its response time multiplied by this factor. A search of a million routes then
// costs the router no more than a search of ten.
const PAUSE_FACTOR = 300;

/**
 * Returns a route with the figures of the whole cluster in place of this member's.
 * @template {{ cluster?: ClusterFigures }} T @param {T} route @returns {T}
 */
export function withClusterFigures(route) {
  if (!route.cluster) return route;
  const { unanswered, missing, absent, ...figures } = route.cluster; // These three would be taken for columns.
  return { ...route, ...(figures.role && { downReason: undefined }), ...figures };
}

/** The revision of a page that has shown none. No change is later, so its user goes by the preview alone. */
const NO_REVISION = Number.POSITIVE_INFINITY;

/** Returns the revision of the table that an answer shows. @param {Headers} headers */
export const revisionOf = (headers) => Number(headers.get("ETag")?.match(/\d+/)?.[0] ?? NO_REVISION);

/**
 * @template T
 * @typedef {{ data?: T, total: number, revision: number, at: number, error?: string, status?: number }} Polled status is that of a refusal
 */

/**
 * Fetches a URL again and again while the page is visible, and at once after a write.
 * The data of the previous URL stays until the data of the new URL has arrived.
 * @template T @param {string | null} target @param {number} [pauseFactor] @param {number} [leastPause] in ms @returns {Polled<T>}
 */
export function usePoll(target, pauseFactor = PAUSE_FACTOR, leastPause = POLL_MS) {
  const [state, setState] = useState(/** @type {Polled<T>} */ ({ total: 0, revision: NO_REVISION, at: 0 }));
  useEffect(() => {
    if (target === null) return;
    let controller = new AbortController();
    let timer = 0;
    let cost = target.includes("search=") ? Number.POSITIVE_INFINITY : 0; // Only a search is expected to be slow.
    let pause = leastPause;
    const stop = () => {
      controller.abort();
      clearTimeout(timer);
    };
    const poll = async () => {
      stop();
      controller = new AbortController();
      const { signal } = controller;
      try {
        const { data, headers } = await request("GET", target, { signal, timeout: ANSWER_MS - POLL_MS }); // The pause is silence too.
        const previous = cost;
        cost = Number(headers.get("Server-Timing")?.split("dur=")[1] ?? 0);
        // A single slow response may be an outlier, so the faster of the last two responses sets the pause.
        pause = Math.min(Math.max(leastPause, Math.min(cost, previous) * pauseFactor), SLOWEST_POLL_MS);
        const shown = target.startsWith(url("routes")) ? data.map(withClusterFigures) : data;
        setState({ data: shown, total: Number(headers.get("X-Total-Count")), revision: revisionOf(headers), at: Date.now() / 1000 });
      } catch (error) {
        if (signal.aborted) return;
        const status = error instanceof Refusal ? error.status : undefined;
        setState((old) => ({ ...old, error: messageOf(error), status }));
        if (status === 401) return; // Further polls would count as failed logins.
      }
      timer = setTimeout(pollIfVisible, pause);
    };
    const pollIfVisible = () => document.hidden || poll();
    poll();
    bus.addEventListener("changed", poll);
    document.addEventListener("visibilitychange", pollIfVisible);
    return () => {
      stop();
      bus.removeEventListener("changed", poll);
      document.removeEventListener("visibilitychange", pollIfVisible);
    };
  }, [target]);
  return state;
}

/**
 * Calls onEvent for each server-sent event, until the stream ends or the signal aborts it.
 * EventSource would not give the reason of a refusal.
 * @template T @param {string} target @param {AbortSignal} signal @param {(name: string, data: T) => void} onEvent
 */
export async function follow(target, signal, onEvent) {
  const silence = new AbortController();
  const awaitHeartbeat = () => setTimeout(() => silence.abort(new NoAnswer("The router does not answer.")), ANSWER_MS);
  let timer = awaitHeartbeat();
  const read = async (/** @type {Response} */ { body }) => {
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) {
      clearTimeout(timer);
      timer = awaitHeartbeat();
      const events = (rest + part.value).split("\n\n");
      rest = events.pop() ?? "";
      for (const event of events) {
        const [name, data] = event.split("\n");
        if (data) onEvent(name.slice("event: ".length), JSON.parse(data.slice("data: ".length)));
      }
    }
  };
  await send("GET", target, { signal: AbortSignal.any([signal, silence.signal]), timeout: Number.POSITIVE_INFINITY }, read);
}
