// Checks the colours and the names of boxes while services die, in a large table: node outage.mjs URL AMQP-PORT [SCREENSHOTS]
import assert from "node:assert/strict";
import { once } from "node:events";
import rhea from "rhea";
import { assertAccessible, turn, withConsole } from "./browser.mjs";

const [url, port, screenshots] = process.argv.slice(2);
const JOB_MS = 20_000;

const connect = (id) => rhea.create_container({ id }).connect({ host: "127.0.0.1", port: Number(port), reconnect: false });

/** Attaches a competing consumer with a credit of 1, and returns its connection. */
async function startWorker(address, work, id) {
  const connection = connect(id);
  const receiver = connection.open_receiver({ source: { address, capabilities: ["queue"] }, autoaccept: false, credit_window: 0 });
  receiver.add_credit(1);
  receiver.on("message", async ({ delivery }) => {
    await work(delivery);
    receiver.add_credit(1);
  });
  await once(receiver, "receiver_open");
  return connection;
}

const accept = (delivery) => delivery.accept();
const reject = (delivery) => delivery.reject({ condition: "app:schema", description: "no currency" });
const acceptSlowly = (delivery) => new Promise((resolve) => setTimeout(() => resolve(delivery.accept()), JOB_MS));

for (let i = 0; i < 3; i++) await startWorker("render", acceptSlowly);
await startWorker("pay", accept, "PaymentAuthorizationWorker2");
await startWorker("mail", accept, "mailer");
await startWorker("mail", reject, "mailer");
await startWorker("audit", reject, "<b>auditor</b>");
await startWorker("blue", accept, "kZ3-vQx_Lm8aTn0-PqRs_uVw2XyZ-aBcD_eFgH4iJ-kLmN_oPq6rSw");
const dying = [await startWorker("packers", accept), await startWorker("green", accept), await startWorker("ledger", accept)];

const shop = connect("shop");
const anonymous = shop.open_sender({ target: {} });
const send = (sender, to) => sender.sendable() && sender.send({ to, body: "x" });
const sendEvery = (ms, address) => setInterval(send, ms, shop.open_sender(address));
for (const address of ["pay", "mail", "audit", "news"]) sendEvery(100, address);
const orders = shop.open_sender("orders");
const jobs = shop.open_sender("render");
await once(jobs, "sendable");
for (let i = 0; i < 6; i++) send(jobs);
setInterval(send, JOB_MS / 3, jobs); // The workers stay busy, however long the page takes.

await withConsole(url, async (page) => {
  const box = (label) => page.locator(".graph .node").filter({ has: page.getByText(label, { exact: true }) });
  const hasTone = (label, tone) => box(label).locator(`circle.${tone}`).waitFor();
  const save = async (name) => {
    for (const colorScheme of screenshots ? ["light", "dark"] : []) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: `${screenshots}/outage-${name}-${colorScheme}.png`, fullPage: true });
    }
  };

  await hasTone("PaymentAuthorizationWorker2", "ok");
  await page.getByRole("searchbox").fill("blue");
  await page.locator(".node.lit").filter({ hasText: "127.0.0.1" }).waitFor();
  assert.doesNotMatch(await page.locator(".graph").textContent(), /kZ3|1 receiver/);
  await page.getByRole("searchbox").fill("");
  for (const path of ["/topology", "/health"]) assert.doesNotMatch(await (await fetch(url + path)).text(), /"host"/);

  // A name is red if all its messages fail, but not if one worker of two refuses them.
  await hasTone("<b>auditor</b>", "error");
  await hasTone("audit", "error");
  await hasTone("2 workers", "error");
  await hasTone("mail", "ok");
  await turn("failing");

  for (const connection of dying) connection.close();
  await Promise.all(dying.map((connection) => once(connection, "connection_close")));
  send(orders); // It waits, so its route has no rate.
  setInterval(() => {
    for (let i = 0; i < 50; i++) send(anonymous, `account.${i}`);
  }, 500);

  await hasTone("ledger", "error");
  await hasTone("green", "error");
  await hasTone("news", "ok"); // blue still gets its copies.
  await hasTone("orders", "warning");
  await hasTone("packers", "warning");
  await hasTone("POST", "warning");
  await hasTone("letters", "warning"); // The source waits for it.
  assert.ok((await page.locator(".graph .node:has(circle.error)").filter({ hasText: "account." }).count()) > 0);
  await save("large");
  await assertAccessible(page, "the overview");
  await turn("dead");

  // The workers have held their jobs for more than 10 s by now.
  await page.getByRole("searchbox").fill("render");
  await hasTone("3 workers", "ok");
  await hasTone("render", "ok");
  assert.doesNotMatch(await box("3 workers").textContent(), /stalled/);

  // A stall is amber if it is only a warning.
  const link = (await (await fetch(`${url}/api/v1/picture`)).json()).amqp.find((l) => l.outbound && l.address === "render").link;
  const stall = { type: "receiver", name: "", addresses: ["render"], connection: Number(link.split("/")[0]), state: "stalled", reason: "" };
  for (const severity of ["warning", "error"]) {
    await page.route("**/api/v1/problems*", (route) => route.fulfill({ json: [{ ...stall, severity }] }));
    await hasTone("3 workers", severity);
  }
});
process.exit();
