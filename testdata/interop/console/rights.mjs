// Works as an operator with an edit list, and then without one: node rights.mjs URL AMQP-PORT HOP
import assert from "node:assert/strict";
import { once } from "node:events";
import rhea from "rhea";
import { apiOf, inspect, partsOf, turn, visit, visitName, visitTable, withConsole } from "./browser.mjs";

const [url, port, hop] = process.argv.slice(2);
const { read, write } = apiOf(url, { Authorization: `Basic ${btoa("ada:secret")}` });
const LONG_NAME = `team/${"x".repeat(63)}`;

const worker = rhea.create_container({ id: "blue" }).connect({ host: "127.0.0.1", port: Number(port), reconnect: false });
await once(worker.open_receiver("team/jobs"), "receiver_open");
const rejecter = worker.open_receiver({ source: "team/strict", autoaccept: false });
rejecter.on("message", ({ delivery }) => delivery.reject({ condition: "app:bad", description: "unreadable" }));

await withConsole(url, async (page) => {
  const { button, field, row, dialog, sees, apply } = partsOf(page);
  const lacks = async (name) => assert.equal(await page.getByRole("button", { name }).count(), 0, `${name} is offered`);

  async function logIn(user) {
    await field("User").fill(user);
    await field("Password").fill("secret");
    await page.keyboard.press("Enter");
  }

  // A user who may not read the problems is not given an empty list.
  await logIn("nora");
  await sees("Unknown.");
  await inspect(page, "none");
  await button("Log out").click();
  await logIn("sam");
  await sees("May edit team/*");

  // The dialog suggests a name that has receivers, and the preview calls those what the name's page does.
  await write("POST", "messages", { address: "team/orders" });
  await visitName(page, "team/orders");
  await button("Add a route").click();
  await page.locator('datalist option[value="route:team/jobs"]').waitFor({ state: "attached" });
  await field("New destination").fill("route:team/jobs");
  await button("Preview").click();
  await dialog.locator('[data-head="Afterwards"]').getByText("blue").waitFor();
  await inspect(page, "preview");
  await apply();
  await visit(page, "History");
  await page.getByRole("button", { name: /^Undo/ }).waitFor();

  // What lies outside the list is not offered.
  await write("POST", "routes", [
    { pattern: "theirs", address: `${hop}/q` },
    { pattern: LONG_NAME, address: "route:team/jobs" },
  ]);
  await row("theirs").waitFor();
  await lacks(/^(Undo|Roll back)/);
  await visitTable(page);
  await button("Edit team/orders").waitFor();
  await lacks(/^(Edit|Delete) theirs/);
  await inspect(page, "scoped");
  await visitName(page, "theirs");
  await row(hop).waitFor();
  await lacks(/^(Edit|Undo|Send|Start)/);
  await visit(page, "Hops");
  await lacks("Drain");
  await visit(page, "Sources");
  await lacks("Add source");
  await visitName(page, "team/jobs");
  await button("Edit").waitFor();
  await lacks("Drain");
  await turn("scoped"); // The test removes the list now.

  // New rights reach the open page. The name's button pauses its workers.
  const roleOfWorker = async () => (await read("routes?pattern=team/jobs"))[0].downReason;
  await button("Drain").click();
  await dialog.getByRole("button", { name: "Drain" }).click();
  await button("Undrain").click();
  assert.equal(await roleOfWorker(), "drained");
  await dialog.getByRole("button", { name: "Undrain" }).click();
  await dialog.waitFor({ state: "detached" });
  assert.equal(await roleOfWorker(), undefined);

  // A hop's page can drain it, and the dialog warns beforehand.
  await page.goto(`${url}/#/hop?name=${hop}`);
  await button("Drain").click();
  await field("Hop").fill(`${hop}/mistyped`);
  await dialog.getByText("no route leads to").waitFor();
  await inspect(page, "drain");
  await field("Hop").fill("   ");
  assert.equal(await field("Hop").evaluate((input) => input.checkValidity()), false);
  await field("Hop").fill(`${hop} `);
  await dialog.getByRole("button", { name: "Drain" }).click();
  await button("Undrain").waitFor();
  await turn("drained");

  // A trace shows a dead letter.
  await write("POST", "routes", [{ pattern: "checked", address: "route:team/strict", "dead-letter": "team/jobs" }]);
  await visitName(page, "checked");
  await button("Start").click();
  await sees("Waiting for a message");
  worker.open_sender("checked").once("sendable", ({ sender }) => sender.send({ body: "x" }));
  await row("accepted, with a dead letter").getByText("Dead letter (rejected) to team/jobs accepted").waitFor();
  await row("with a dead letter").scrollIntoViewIfNeeded();
  await row("with a dead letter").locator('[data-head="Copies"]').getByText("blue").waitFor();
  await inspect(page, "trace");
  await button("Stop").click();

  // It also says why a message whose sender gave up was released.
  await write("POST", "routes", { pattern: "waits", address: "route:nobody" });
  await field("Pattern").fill("waits ");
  await button("Start").click();
  await sees("Waiting for a message");
  const impatient = worker.open_sender("waits");
  await once(impatient, "sendable");
  impatient.send({ body: "x" });
  while (!(await read("links?search=waits"))[0]?.inFlight);
  impatient.close();
  await row("released").getByText("its sender left").waitFor();

  await visit(page, "Connections");
  const [{ name }] = await read("connections?search=blue");
  await page.getByLabel("Search connections").fill(`#${name}`);
  await page.getByLabel("Search links").fill(`#${name}`);
  await sees("1–1 of 1");
  await sees("1–3 of 3");

  await page.setViewportSize({ width: 390, height: 800 });
  for (const place of [`address?name=${LONG_NAME}`, `overview?address=${LONG_NAME}`, "routes", "history"]) {
    await page.goto(`${url}/#/${place}`);
    await page
      .locator(place.startsWith("address") ? ".legend, .step" : "main code")
      .filter({ hasText: LONG_NAME })
      .first()
      .waitFor();
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390, `${place} is too wide`);
  }
}).finally(() => worker.close());
