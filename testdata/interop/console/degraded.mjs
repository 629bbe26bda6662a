// Shows a hop, and a consumer of a passed queue, that each reject one message in four: node degraded.mjs URL AMQP-PORT
import { once } from "node:events";
import rhea from "rhea";
import { apiOf, inspect, partsOf, visit, visitName, withConsole } from "./browser.mjs";

const [url, port] = process.argv.slice(2);
const settle = ({ delivery, message }) => (message.body % 4 ? delivery.accept() : delivery.reject({ condition: "app:bad" }));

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
const queue = await startBroker(enqueue, (sender) => {
  consumer = sender;
});
await apiOf(url).write("POST", "routes", [
  { pattern: "plain", address: `${strict}/q` },
  { pattern: "passed", address: `${queue}/passed`, mode: "link" },
]);

const client = rhea.create_container().connect({ host: "127.0.0.1", port: Number(port), reconnect: false });
const receiver = client.open_receiver({ source: "passed", autoaccept: false }).on("message", settle);
await once(receiver, "receiver_open");
const senders = ["plain", "passed"].map((name) => client.open_sender(name));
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
  await inspect(page, "hops");
  await visitName(page, "passed");
  await row(queue)
    .locator('[data-head="Failed"]')
    .getByText(/^2\d%$/)
    .waitFor();
  await visit(page, "Overview");
  await page.locator(".problems li").first().waitFor();
  await inspect(page, "problems");
});
process.exit(); // The brokers would wait for the router.
