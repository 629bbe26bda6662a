// Charts of counters that the router keeps no history of. They begin when the page is opened.
import { useMemo, useRef } from "preact/hooks";
import { Chart } from "./chart.js";
import { compact } from "./format.js";
import { Card, html } from "./ui.js";

const MAX_READINGS = 1800;

/** @typedef {{ at: number, sent: number, received: number, backlog?: number | null }} Reading */

/**
 * Keeps a reading of each poll, and returns what the charts need.
 * @param {Reading | undefined} latest
 */
export function useReadings(latest) {
  const all = useRef(/** @type {Reading[]} */ ([]));
  return useMemo(() => {
    const isNew = latest && latest.at - (all.current.at(-1)?.at ?? 0) >= 0.5; // A shorter time gives no useful rate.
    if (isNew) all.current = [...all.current.slice(1 - MAX_READINGS), latest];
    const readings = all.current;
    const later = readings.slice(1);
    const ratesOf = (/** @type {"sent" | "received"} */ counter) =>
      later.map((r, i) => Math.max(0, r[counter] - readings[i][counter]) / (r.at - readings[i].at));
    return {
      times: later.map((r) => r.at),
      sent: ratesOf("sent"),
      received: ratesOf("received"),
      backlog: later.map((r) => r.backlog ?? 0),
    };
  }, [latest?.at]);
}

/** @param {number[]} rates */
export const latestRate = (rates) => (rates.length ? `${compact(rates[rates.length - 1])}/s` : "–");

/** @param {string} title @param {string} about @param {number[]} times @param {import("./chart.js").Series[]} series */
const chartCard = (title, about, times, series) => html`
  <${Card} title=${title} aside=${about}>
    ${times.length > 1 ? html`<${Chart} key=${series.map((s) => s.label).join()} times=${times} format=${compact} series=${series} />` : html`<p class="empty awaited-chart">Measuring…</p>`}
  <//>`;

/** @param {ReturnType<typeof useReadings>} readings */
export const ratesCard = ({ times, sent, received }) =>
  chartCard("Messages", "per second, since this page was opened", times, [
    { label: "from senders", colour: "blue", values: sent },
    { label: "to receivers", colour: "accent", values: received },
  ]);

/** @param {ReturnType<typeof useReadings>} readings */
export const backlogCard = ({ times, backlog }) =>
  chartCard("Backlog", "as the brokers count it", times, [{ label: "messages", colour: "warning", values: backlog }]);

const COLOURS = ["accent", "blue", "violet", "warning"];

/** @typedef {{ key: string, label: string, rate: number }} Rate a line keeps its key when its label becomes known */

/**
 * Charts the rates that the router reports. A route that is gone keeps its line, so that the chart shows what an edit did.
 * @param {{ at: number, rates: Rate[], failed: number }} props at is the time of the latest poll
 */
export function RatesChart({ at, rates, failed }) {
  const all = useRef(/** @type {{ at: number, rates: Map<string, number>, failed: number }[]} */ ([]));
  const times = useMemo(() => {
    all.current = [...all.current.slice(1 - MAX_READINGS), { at, rates: new Map(rates.map((x) => [x.key, x.rate])), failed }];
    return all.current.map((reading) => reading.at);
  }, [at]);
  const labels = useRef(/** @type {Map<string, string>} */ (new Map())).current;
  for (const { key, label } of rates) labels.set(key, label);
  const gone = [...labels.keys()].filter((key) => !rates.some((x) => x.key === key));
  for (const key of gone.slice(0, Math.max(0, labels.size - COLOURS.length))) labels.delete(key);
  const series = [...labels].map(([key, label], i) => ({
    label,
    colour: COLOURS[i],
    values: all.current.map((x) => x.rates.get(key) ?? 0),
  }));
  const failures = { label: "failed", colour: "error", values: all.current.map((reading) => reading.failed) };
  return chartCard("Copies", "per second, since this page was opened", times, [...series, failures]);
}
