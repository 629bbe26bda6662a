import { useEffect, useState } from "preact/hooks";
import { follow, messageOf, url } from "../api.js";
import { clock, count, millis } from "../format.js";
import { Card, chip, code, Field, failure, Heading, html, soft, submitted, table } from "../ui.js";

const SHOWN_MESSAGES = 100;

/** @typedef {{ messages: (Traced & { number: number })[], seen: number, skipped: number, begun?: boolean, error?: string }} TraceState */

/** @param {Traced} message */
const copiesOf = (message) =>
  message.copies.map((copy) => html`<div>${code(copy.hop)} ${chip(copy.outcome)} ${soft(copy.error ?? millis(copy.ms))}</div>`);

/** @param {PageProps} props */
export function Trace({ query }) {
  const [pattern, setPattern] = useState(/** @type {string | null} */ (null));
  const [state, setState] = useState(/** @type {TraceState} */ ({ messages: [], seen: 0, skipped: 0 }));
  useEffect(() => {
    if (pattern === null) return;
    const controller = new AbortController();
    const end = (/** @type {string} */ error) => {
      if (controller.signal.aborted) return;
      setState((old) => ({ ...old, error }));
      setPattern(null);
    };
    const add = (/** @type {string} */ _, /** @type {{ messages?: Traced[], skipped?: number }} */ { messages = [], skipped = 0 }) =>
      setState((old) => ({
        begun: true,
        messages: [...messages.map((m, i) => ({ ...m, number: old.seen + i })).reverse(), ...old.messages].slice(0, SHOWN_MESSAGES),
        seen: old.seen + messages.length,
        skipped: old.skipped + skipped,
      }));
    setState({ messages: [], seen: 0, skipped: 0 });
    follow(url("trace", { pattern }), controller.signal, add).then(
      () => end("The router has ended the trace."),
      (error) => end(messageOf(error)),
    );
    return () => controller.abort();
  }, [pattern]);
  const isRunning = pattern !== null;
  const summary = `${count(state.seen)} traced${state.skipped ? `, ${count(state.skipped)} skipped by sampling` : ""}`;
  return html`
    <${Heading} title="Trace" about="Messages as they pass, latest first. Bodies are never shown." />
    <${Card}>
      <form class="padded inline" onSubmit=${submitted((values) => setPattern(isRunning ? null : values.pattern))}>
        <${Field} label="Pattern" name="pattern" defaultValue=${query.get("pattern") ?? "*"} readonly=${isRunning} required />
        <button type="submit" class=${isRunning ? "" : "primary"}>${isRunning ? "Stop" : "Start"}</button>
        <span class="soft">${state.begun && summary}</span>
      </form>
      ${failure(state.error)}
      ${table(state.messages, (m) => m.number, isRunning && state.begun ? "Waiting for a message…" : "No trace is running.", [
        ["Address", (m) => code(m.address), "wide"],
        ["Time", (m) => soft(clock(m.time))],
        ["Sender", (m) => [m.sender, m.id && html`<div class="note">id ${m.id}</div>`]],
        ["Copies", copiesOf, "wide"],
        ["Outcome", (m) => [chip(m.outcome), m.error && html`<div class="note">${m.error}</div>`], "wide"],
        ["Took", (m) => millis(m.ms), "number"],
      ])}
    <//>`;
}
