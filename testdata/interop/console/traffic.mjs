// Checks that the console finds a failing canary behind 100,000 idle routes: node traffic.mjs URL AMQP-PORT [SCREENSHOTS]
import assert from "node:assert/strict";
import { once } from "node:events";
import rhea from "rhea";
import { turn, visit, visitTable, withConsole } from "./browser.mjs";

const [url, port, screenshots] = process.argv.slice(2);
const REJECTION = { condition: "app:schema", description: "the field <currency> is missing" };

/** Starts a broker on loopback, and returns its URL. @param {(delivery: import("rhea").Delivery) => void} settle */
async function startBroker(settle) {
  const container = rhea.create_container({ autoaccept: false });
  container.on("receiver_open", ({ receiver }) => receiver.set_target(receiver.remote.attach.target));
  container.on("message", ({ delivery }) => settle(delivery));
  container.on("disconnected", () => {});
  const server = container.listen({ host: "127.0.0.1", port: 0 });
  await once(server, "listening");
  return `amqp://127.0.0.1:${server.address().port}`;
}

/** @param {string} method @param {object} route */
async function edit(method, route) {
  const headers = { "Content-Type": "application/json" };
  const response = await fetch(`${url}/api/v1/routes`, { method, headers, body: JSON.stringify(route) });
  assert.ok(response.ok, await response.text());
}

/** @param {string} path */
const read = async (path) => (await fetch(url + path)).text();

const stable = await startBroker((delivery) => delivery.accept());
const canary = await startBroker((delivery) => delivery.reject(REJECTION));
const passed = await startBroker((delivery) => delivery.reject(REJECTION));
await edit("POST", { pattern: "pay", address: stable, pick: "any", balance: "weighted", weight: 9 });
await edit("POST", { pattern: "pay", address: canary, pick: "any", balance: "weighted", weight: 1 });
await edit("POST", { pattern: "orders", address: `${stable}/orders` });
await edit("POST", { pattern: "legacy", address: passed, mode: "link" });

const client = rhea.create_container({ id: "shop" }).connect({ host: "127.0.0.1", port: Number(port), reconnect: false });
client.open_receiver({ source: "audit", autoaccept: false }).on("message", ({ delivery }) => delivery.reject(REJECTION));
for (const [address, perSecond] of Object.entries({ pay: 50, orders: 20, legacy: 3, audit: 2 })) {
  const sender = client.open_sender(address);
  setInterval(() => sender.sendable() && sender.send({ body: "x" }), 1000 / perSecond);
}

await withConsole(url, async (page) => {
  const row = (/** @type {string} */ text) => page.getByRole("row").filter({ hasText: text });
  const firstRow = (/** @type {string} */ text) => page.locator("tbody tr:first-child").filter({ hasText: text }).waitFor();
  const shoot = (/** @type {string} */ name) => screenshots && page.screenshot({ path: `${screenshots}/${name}.png`, fullPage: true });

  for (const name of [canary, passed, "audit → link:"])
    await page.locator(".problems li").filter({ hasText: name }).getByText(REJECTION.description).first().waitFor();
  await page.locator(".node").filter({ hasText: stable }).first().waitFor();

  const metrics = await read("/metrics");
  for (const hop of [canary, passed]) {
    assert.match(metrics, new RegExp(`hop_outcomes_total{hop="${hop}",outcome="rejected"} [1-9]`));
    assert.match(metrics, new RegExp(`hop_settle_seconds_count{hop="${hop}"} [1-9]`));
    assert.match(metrics, new RegExp(`route_outcomes_total{address="${hop}",outcome="rejected",pattern="\\w+"} [1-9]`));
  }
  const health = JSON.parse(await read("/health"));
  assert.equal(health.health, "ERROR");
  assert.equal(health.data.statuses.filter((s) => s.state === "failing" && s.reason.includes("copies fail")).length, 3);
  assert.doesNotMatch(JSON.stringify(health), /currency/, "a request without a login gets no peer's error");

  await turn("problems shown");

  await visit(page, "Routes");
  await page.getByRole("button", { name: "Rate" }).click();
  await page.locator("tbody tr:first-child").filter({ hasText: canary }).getByText("failing").waitFor();
  await visitTable(page);
  await page.getByRole("button", { name: "Rate" }).click();
  await firstRow(stable);
  await page.getByRole("button", { name: "Failures" }).click();
  await firstRow(REJECTION.description);
  await shoot("routes");
  await visit(page, "Hops");
  await row(canary).getByText("failing", { exact: true }).waitFor();
  await shoot("hops");
  await turn("lists shown");

  await visit(page, "Overview");
  const canaryBox = await page.locator(".node").filter({ hasText: canary }).boundingBox();
  assert.ok(canaryBox.y - (await page.locator(".graph").boundingBox()).y < 700, "the canary is out of sight");
  await shoot("topology");
  await page.getByRole("searchbox").fill("tenant/99999/orders");
  await page.locator(".node.lit").filter({ hasText: "tenant/99999/orders" }).waitFor();
  await shoot("topology-address");

  // The first answer already has a history.
  await visit(page, "History");
  const samples = page.waitForResponse("**/api/v1/samples");
  await visit(page, "Overview");
  assert.ok((await (await samples).json()).length > 1);
  await page.locator(".node").filter({ hasText: stable }).first().waitFor();
  await shoot("overview");
  await turn("topology shown");

  await page.setViewportSize({ width: 390, height: 800 });
  await visit(page, "Overview");
  await page.locator(".outline").getByText(canary).first().waitFor();
  assert.ok((await page.locator(".outline").boundingBox()).height < 2800, "the topology is too long for a phone");
  await shoot("phone-topology");
  await page.goto(`${url}/#/routes?view=all&sort=failures`);
  await firstRow(REJECTION.description);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390);
  await shoot("phone-routes");
});
process.exit();
