// Runs a canary, a failover and a fan-out on the names of router --example: node jobs.mjs URL AMQP-PORT
import assert from "node:assert/strict";
import rhea from "rhea";
import { turn, visitName, withConsole } from "./browser.mjs";

const [url, port] = process.argv.slice(2);
const read = async (path) => (await fetch(`${url}/api/v1/${path}`)).json();
const revision = async () => (await read("status")).revision;

async function write(method, route) {
  const headers = { "Content-Type": "application/json" };
  const response = await fetch(`${url}/api/v1/routes`, { method, headers, body: JSON.stringify(route) });
  assert.ok(response.ok, await response.text());
}

/** Returns each route of a name as the last word of its address, and its role. */
const rolesOf = async (name) => (await read(`routes?pattern=${name}`)).map((r) => `${r.address.split("/").at(-1)} ${r.role}`);

const addresses = (await read("routes")).map((route) => route.address);
const hop = (name) => addresses.find((address) => address.endsWith(`/${name}`));

await withConsole(url, async (page) => {
  const button = (name) => page.getByRole("button", { name, exact: true });
  const field = (name) => page.getByLabel(name, { exact: true });
  const row = (text) => page.getByRole("row").filter({ hasText: text });
  const label = (text) => page.locator(".graph .role").filter({ hasText: text }).first();
  const name = (text) => page.locator(".graph").getByRole("link", { name: text });
  const dialog = page.getByRole("dialog").last();

  async function apply() {
    const before = await revision();
    await button("Apply").click();
    await dialog.waitFor({ state: "detached" });
    assert.equal(await revision(), before + 1);
  }

  async function edit(steps) {
    await page.getByRole("button", { name: /^(Edit|Add a route)$/ }).click();
    await steps();
    await button("Preview").click();
    await apply();
  }

  async function undo(number) {
    await button(`Undo revision ${number}`).click();
    await apply();
  }

  const open = (text) => visitName(page, text);

  // The first page tells the three jobs apart, and stands still for those who ask for that.
  for (const role of ["copy", "90%", "active", "standby"]) await label(role).waitFor();
  assert.deepEqual(await page.getByRole("navigation").getByRole("link").allInnerTexts(), ["Overview", "Routes", "Hops", "History"]);
  await page.waitForFunction(() => document.getAnimations().length > 0);
  await page.emulateMedia({ reducedMotion: "reduce" });
  await page.waitForFunction(() => document.getAnimations().length === 0);

  // A canary takes six actions.
  await write("PATCH", { pattern: "GUARDIAN", address: hop("green"), timeout: "9s", retry: 0, note: "kept" });
  await name("GUARDIAN").click();
  await button("Edit").click();
  await page.getByRole("radio", { name: "Shares in per cent" }).click();
  await field("New destination").fill(hop("canary"));
  await button("Preview").click();
  await apply();
  assert.deepEqual(await rolesOf("GUARDIAN"), ["green 95%", "canary 5%"]);
  const [{ timeout, retry, note }] = await read("routes?pattern=GUARDIAN");
  assert.deepEqual([timeout, retry, note], ["9s", 0, "kept"]);
  await turn("a canary");

  await page
    .locator(".graph .role.error")
    .filter({ hasText: /^5% · \d+% fail$/ })
    .waitFor();
  await row(hop("canary")).getByText("the new version cannot read this message").waitFor();
  await field("Only failures").check();
  await button("Start").click();
  await row("kuprin").getByText("rejected").first().waitFor();
  await button("Stop").click();
  assert.equal(await row("kuprin").getByText("accepted").count(), 0);
  await turn("red");

  // Undo restores this name, and leaves a later change of another name alone.
  await button(`Take out ${hop("canary")}`).click();
  await apply();
  assert.equal((await rolesOf("GUARDIAN")).length, 1);
  const takenOut = await revision();
  await write("POST", { pattern: "later", address: "null" });
  await undo(takenOut);
  assert.deepEqual(await rolesOf("GUARDIAN"), ["green 95%", "canary 5%"]);
  assert.deepEqual(await rolesOf("later"), ["null copy"]);
  await turn("undone");

  // Shares have to add up, and a share of 0 ends a canary.
  await edit(() => field("Share of destination 2").fill("0.5"));
  assert.deepEqual(await rolesOf("GUARDIAN"), ["green 99.5%", "canary 0.5%"]);
  await edit(async () => {
    await field("New destination").fill(hop("blue"));
    await field("Share of destination 3").fill("100");
    await button("Preview").click();
    await dialog.getByText("The shares add up to 100.5 %").waitFor();
    await field("Share of destination 2").fill("0");
  });
  assert.deepEqual(await rolesOf("GUARDIAN"), ["blue 100%"]);

  // A fan-out becomes a failover in one edit. An optional route stays.
  await write("POST", { pattern: "COLOSSUS", address: "null", optional: true });
  await open("COLOSSUS");
  await edit(async () => {
    await page.getByRole("radio", { name: "The first that is up" }).click();
    await button("Move up destination 2").click();
  });
  assert.deepEqual(await rolesOf("COLOSSUS"), ["green active", "blue standby", "null optional"]);
  await edit(() => page.getByRole("radio", { name: "A copy to each" }).click());
  assert.deepEqual(await rolesOf("COLOSSUS"), ["green copy", "blue copy", "null optional"]);
  await turn("a fan-out");

  // Undo gives the active route of a failover its place back.
  await open("orders");
  await edit(() => button("Remove destination 1").click());
  assert.deepEqual(await rolesOf("orders"), ["backup active"]);
  await undo(await revision());
  assert.deepEqual(await rolesOf("orders"), ["primary active", "backup standby"]);

  // A group without weights gets them, and loses them again.
  for (const address of [hop("blue"), hop("green")]) await write("POST", { pattern: "pool", address, pick: "any" });
  await open("pool");
  await edit(() => field("Share of destination 1").fill("70"));
  assert.deepEqual(await rolesOf("pool"), ["blue 70%", "green 30%"]);
  await undo(await revision());
  assert.deepEqual(await rolesOf("pool"), ["blue 50%", "green 50%"]);
  await turn("a failover");

  // A new name begins in the dialog. One that the dialog cannot express gets the form of a route.
  await open("fresh");
  await edit(() => field("New destination").fill("route:orders"));
  await button("Send").click();
  await page.locator(".result").getByText("accepted").waitFor();
  await write("POST", { pattern: "fresh", address: "null", selector: "region = 'eu'" });
  await row("region").waitFor();
  await button("Edit").click();
  await button("Edit null").click();
  assert.equal(await field("Selector").inputValue(), "region = 'eu'");
  await button("Cancel").click();

  // The dialog names a wildcard that it does not cover, and overwrites no share that has changed since it was opened.
  await write("POST", { pattern: "po*", address: "null" });
  await open("pool");
  await row("By the pattern").waitFor();
  await button("Edit").click();
  await dialog.getByText("The pattern po* also routes this name").waitFor();
  await write("PATCH", { pattern: "pool", address: hop("blue"), balance: "weighted", weight: 9 });
  await button("Preview").click();
  await dialog.getByText(/Somebody has changed this name meanwhile.*blue 50% → 90%/).waitFor();
  await button("Close").click();
  await dialog.waitFor({ state: "detached" });

  // A hop lists its routes, and a trace finds one message.
  await open("pay");
  await row(hop("stable")).getByRole("link").click();
  await row("90%").getByRole("link", { name: "pay" }).waitFor();
  await page.locator(".chart canvas").waitFor();
  await open("orders");
  await field("Message id").fill("the-one");
  await button("Start").click();
  await page.getByText("Waiting for a message").waitFor();
  const client = rhea.create_container().connect({ host: "127.0.0.1", port: Number(port), reconnect: false });
  client.open_sender("orders").once("sendable", ({ sender }) => sender.send({ message_id: "the-one", body: "x" }));
  await row("id the-one").waitFor();
  await page.getByText("1 traced", { exact: true }).waitFor();
  client.close();
});
