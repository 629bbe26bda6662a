// A trace of messages, with its filters.
import { useEffect, useState } from "preact/hooks";
import { follow, messageOf, NoAnswer, url } from "./api.js";
import { membersNote } from "./directory.js";
import { clock, count, millis, trimmed, visible } from "./format.js";
import { Card, chip, code, destinationLink, Field, failure, html, soft, submitted, table } from "./ui.js";

/** @typedef {{ messages: (Traced & { number: number })[], seen: number, skipped: number, begun?: boolean, hasGap?: boolean, error?: string }} TraceState */

const SHOWN_MESSAGES = 100;
const RECONNECT_MS = 2000;

/** @param {{ deadLetter?: TracedLetter }} traced a message or a copy */
const letterView = ({ deadLetter: letter }) =>
  letter && html`<div class="note">Dead letter (${letter.reason}) to ${code(letter.name)} ${letter.accepted ? "accepted" : "failed"}</div>`;

/** The sender of a dead-lettered message is told "accepted", although no receiver took it. @param {Traced} message */
function outcomeView(message) {
  const hasLetter = [message, ...message.copies].some((x) => x.deadLetter);
  const outcome = hasLetter && message.outcome === "accepted" ? chip("accepted, with a dead letter", "warning") : chip(message.outcome);
  return [outcome, message.error && html`<div class="note">${visible(message.error)}</div>`, letterView(message)];
}

/** @param {Traced} message @param {import("./directory.js").Directory} directory */
function copiesOf(message, directory) {
  const hopView = (/** @type {string} */ address) => {
    const route = { pattern: message.routes?.find((r) => r.address === address)?.pattern ?? "", address };
    const hasLabel = directory.receiversOf(route).length > 0 || /^link:.+\//.test(address); // Another member's receivers have one too.
    return hasLabel ? destinationLink(address, directory.labelOf(route)) : code(address);
  };
  return message.copies.map(
    (copy) => html`<div>${hopView(copy.hop)} ${chip(copy.outcome)} ${soft(copy.error ?? millis(copy.ms))}${letterView(copy)}</div>`,
  );
}

/** Follows a trace, and keeps its latest messages. @param {string | null} target @param {() => void} onEnd */
function useTrace(target, onEnd) {
  const [state, setState] = useState(/** @type {TraceState} */ ({ messages: [], seen: 0, skipped: 0 }));
  useEffect(() => {
    if (target === null) return;
    const controller = new AbortController();
    const end = (/** @type {string} */ error) => {
      if (controller.signal.aborted) return;
      setState((old) => ({ ...old, error }));
      onEnd();
    };
    const add = (/** @type {string} */ _, /** @type {{ messages?: Traced[], skipped?: number }} */ { messages = [], skipped = 0 }) =>
      setState((old) => ({
        begun: true,
        hasGap: old.hasGap,
        messages: [...messages.map((m, i) => ({ ...m, number: old.seen + i })).reverse(), ...old.messages].slice(0, SHOWN_MESSAGES),
        seen: old.seen + messages.length,
        skipped: old.skipped + skipped,
      }));
    setState({ messages: [], seen: 0, skipped: 0 });
    const resume = (/** @type {NoAnswer} */ error) => {
      setState((old) => ({ ...old, hasGap: old.begun, error: `${error.message} The trace goes on when it does.` }));
      setTimeout(() => controller.signal.aborted || connect(), RECONNECT_MS);
    };
    const connect = () =>
      follow(target, controller.signal, add).then(
        () => end("The router has ended the trace."),
        (error) => (error instanceof NoAnswer && !controller.signal.aborted ? resume(error) : end(messageOf(error))),
      );
    connect();
    return () => controller.abort();
  }, [target]);
  return state;
}

/** @param {{ pattern: string, name?: string, directory: import("./directory.js").Directory }} props pattern is the field's first value */
export function TraceCard({ pattern, name, directory }) {
  const elsewhere = directory.otherSendersOf(name);
  const [query, setQuery] = useState(/** @type {Record<string, string> | null} */ (null));
  const [failures, setFailures] = useState(false);
  const state = useTrace(query && url("trace", { ...query, failures: failures || "" }), () => setQuery(null));
  const isRunning = query !== null;
  const summary = `${count(state.seen)} traced${state.skipped ? `, ${count(state.skipped)} skipped by sampling` : ""}`;
  const toggle = (/** @type {Record<string, string>} */ values) =>
    setQuery(isRunning ? null : { pattern: trimmed(values.pattern, pattern), id: values.id.trim() });
  return html`
    <${Card} title="Trace" aside="Messages that pass this router, without their bodies">
      <form class="padded inline" onSubmit=${submitted(toggle)}>
        <${Field} label="Pattern" name="pattern" defaultValue=${pattern} readonly=${isRunning} required />
        <${Field} label="Message id" name="id" placeholder="any" readonly=${isRunning} />
        <${Field} label="Only failures" type="checkbox" checked=${failures} onChange=${() => setFailures(!failures)} />
        <button type="submit">${isRunning ? "Stop" : "Start"}</button>
        <span class="soft">${state.begun && summary}${state.hasGap && ", with a gap while the router did not answer"}</span>
      </form>
      ${elsewhere.length > 0 && html`<p class="notice soft">It has senders ${visible(membersNote(elsewhere))}. To see all their messages, trace there.</p>`}
      ${failure(state.error)}
      ${table(state.messages, (m) => m.number, isRunning && state.begun ? "Waiting for a message…" : "No trace is running.", [
        ["Name", (m) => code(m.address), "wide"],
        ["Time", (m) => soft(clock(m.time))],
        ["Sender", (m) => [m.sender, m.id && html`<div class="note">id ${m.id}</div>`]],
        ["Copies", (m) => copiesOf(m, directory), "wide"],
        ["Outcome", outcomeView, "wide"],
        ["Took", (m) => millis(m.ms), "number"],
      ])}
    <//>`;
}
