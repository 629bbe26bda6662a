// The form that sends a test message.
import { useState } from "preact/hooks";
import { LONG_MS, request, url } from "./api.js";
import { millis, visible } from "./format.js";
import { useAction } from "./hooks.js";
import { chip, Field, failure, html, soft, submitted } from "./ui.js";

/** @param {{ address: string, properties: object }} props */
export function TestMessage({ address, properties }) {
  const { busy, error, run } = useAction();
  const [result, setResult] = useState(/** @type {Outcome | undefined} */ (undefined));
  const send = (/** @type {Record<string, string>} */ { body }) =>
    run(async () => {
      setResult(undefined);
      if (address === "") throw new Error("A message needs an address. Type one above.");
      setResult((await request("POST", url("messages"), { body: { address, properties, body }, timeout: LONG_MS })).data);
    });
  return html`
    <form class="padded inline flush" onSubmit=${submitted(send)}>
      <${Field} label="Body" name="body" defaultValue="test" />
      <button type="submit" class="primary" aria-disabled=${busy}>Send</button>
      <span class="soft">Real receivers get it.</span>
    </form>
    ${failure(error)}
    <div role="status">
      ${busy && html`<p class="result soft">Waiting for the outcome…</p>`}
      ${result && html`<p class="result">${chip(result.outcome)} ${soft(`after ${millis(result.ms)}`)} ${visible([result.condition, result.description].join(" "))}</p>`}
    </div>`;
}
