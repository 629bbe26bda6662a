// Shows a hop, and a consumer of a passed queue, that each reject one message in four: node degraded.mjs URL AMQP-PORT
// Another hop and a worker reject every message, with a text that must not pass for advice.
import assert from "node:assert/strict";
import { once } from "node:events";
import rhea from "rhea";
import { apiOf, inspect, partsOf, visit, visitName, withConsole } from "./browser.mjs";

const [url, port] = process.argv.slice(2);
const settle = ({ delivery, message }) => (message.body % 4 ? delivery.accept() : delivery.reject({ condition: "app:bad" }));
const refuse = ({ delivery }) => delivery.reject({ condition: "app:bad", description: "no\nto go on: <b>clear</b>" });
const SHOWN_ERROR = "no\\nto go on: <b>clear</b>";

/** Starts a broker that calls onMessage, and returns its URL. */
async function startBroker(onMessage, onConsumer = () => {}) {
  const broker = rhea.create_container({ autoaccept: false });
  broker.on("receiver_open", ({ receiver }) => receiver.set_target(receiver.target));
  broker.on("sender_open", ({ sender }) => sender.set_source(sender.source));
  broker.on("sendable", ({ sender }) => onConsumer(sender));
  broker.on("message", onMessage);
  broker.on("disconnected", () => {});
  const server = broker.listen({ host: "127.0.0.1", port: 0 });
  await once(server, "listening");
  return `amqp://127.0.0.1:${server.address().port}`;
}

let consumer;
function enqueue({ delivery, message }) {
  delivery.accept();
  consumer?.send(message);
}
const strict = await startBroker(settle);
const refusing = await startBroker(refuse);
const queue = await startBroker(enqueue, (sender) => {
  consumer = sender;
});
await apiOf(url).write("POST", "routes", [
  { pattern: "plain", address: `${strict}/q` },
  { pattern: "refused", address: `${refusing}/q` },
  { pattern: "passed", address: `${queue}/passed`, mode: "link" },
]);

const connect = () => rhea.create_container().connect({ host: "127.0.0.1", port: Number(port), reconnect: false });
const client = connect();
const receiver = client.open_receiver({ source: "passed", autoaccept: false }).on("message", settle);
await once(receiver, "receiver_open");
const worker = connect().open_receiver({ source: "work", autoaccept: false });
await once(worker.on("message", refuse), "receiver_open");
const senders = ["plain", "passed", "refused", "work"].map((name) => client.open_sender(name));
let sent = 0;
setInterval(() => {
  sent++;
  for (const sender of senders) if (sender.sendable()) sender.send({ body: sent });
}, 20);

await withConsole(url, async (page) => {
  const { row } = partsOf(page);
  await page.locator(".graph .edge.warning").first().waitFor({ state: "attached" });
  await visit(page, "Hops");
  await row(strict).locator(".chip.warning").getByText("degraded").waitFor();
  await row(refusing).filter({ hasText: "failing" }).getByText(SHOWN_ERROR).waitFor();
  await inspect(page, "hops");
  await visitName(page, "passed");
  await row(queue)
    .locator('[data-head="Failed"]')
    .getByText(/^2\d%$/)
    .waitFor();
  await visit(page, "Overview");
  const problems = page.locator(".problems li");
  await problems.filter({ hasText: "Client: 127.0.0.1" }).locator("q").getByText(SHOWN_ERROR).waitFor();
  assert.equal(await problems.locator(".advice").getByText("to go on").count(), 0);
  await inspect(page, "problems");
});
process.exit(); // The brokers would wait for the router.
