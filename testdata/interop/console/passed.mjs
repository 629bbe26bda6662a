// Checks the console with passed traffic, and after a move: node passed.mjs URL HOME-PORT OLD-BROKER NEW-BROKER [SCREENSHOTS]
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import rhea from "rhea";
import { turn, visit, visitName, visitTable, withConsole } from "./browser.mjs";

const [url, port, old, fresh, screenshots] = process.argv.slice(2);

/** Starts a client that sends to three addresses, and receives from them. */
function startClient() {
  const client = rhea.create_container({ id: "shop" }).connect({ host: "127.0.0.1", port: Number(port), reconnect: false });
  for (const address of ["shop.a", "shop.b", "shop.c"]) {
    client.open_receiver(address);
    const sender = client.open_sender(address);
    setInterval(() => sender.sendable() && sender.send({ body: "x" }), 100);
  }
}

await withConsole(url, async (page) => {
  const button = (name) => page.getByRole("button", { name, exact: true });
  const field = (name) => page.getByLabel(name, { exact: true });
  const row = (text) => page.getByRole("row").filter({ hasText: text });
  const shoot = (name) => screenshots && page.screenshot({ path: `${screenshots}/${name}.png`, fullPage: true });
  const RATE = /^[123]\d\/s/; // 30 messages a second are sent, or fewer on a busy machine. Both directions would make 60.
  const hasRates = (text) => row(text).locator('[data-head="Rate"]').filter({ hasText: RATE }).getByText("to receivers").waitFor();

  await visit(page, "Addresses");
  await page.locator(".empty").getByRole("link", { name: "Routes" }).waitFor();
  await shoot("no-addresses");
  startClient();
  await row("shop.a").getByText("nothing special").waitFor();
  await page.getByText("not every broker has").waitFor();
  await row("shop.c").locator('[data-head="Backlog"]').getByTitle("only Artemis and RabbitMQ can be asked").waitFor();
  await shoot("addresses");
  await turn("addresses shown");

  for (const name of ["Routes", "Hops"]) {
    await (name === "Routes" ? visitTable(page) : visit(page, name));
    await hasRates(old);
    await shoot(name.toLowerCase());
  }
  await visit(page, "Overview");
  await page.locator(".node").filter({ hasText: old }).locator(".rate").getByText(RATE).waitFor();
  await shoot("topology");
  await visit(page, "Connections");
  await row("shop").locator('[data-head="Hop"]').getByText(old).waitFor();
  await row("shop")
    .locator('[data-head="In"]')
    .getByText(/^[123]\d msg\/s/)
    .waitFor();
  await shoot("connections");
  await visitName(page, "shop.a");
  await page.locator(".step.hop.lit").getByText(old).waitFor();
  assert.equal(await page.getByText("unrouted").count(), 0);
  await shoot("explain");
  await turn("traffic shown");

  await visitTable(page);
  await button("Add route").click();
  await field("Pattern").fill("other");
  await field("Address").fill(fresh);
  await field("Mode").selectOption("link");
  await button("Preview").click();
  await page.getByText("No passed link would move.").waitFor();
  await button("Back").click();
  await field("Pattern").fill("shop.a");
  await button("Preview").click();
  await page.getByText("2 links would move.").waitFor();
  await shoot("preview");
  await button("Back").click();
  await button("Cancel").click();
  await turn("previewed"); // The test moves the addresses now, begins another move, and drains a hop.

  await row("late").getByText(`moving from ${old}`).waitFor();
  const download = page.waitForEvent("download");
  await button("Store").click();
  assert.match(await readFile(await (await download).path(), "utf8"), /^MAIN +--> /m);
  await page.getByText("Stored, but a table file cannot hold the router's drains").waitFor();
  await shoot("stored");
  await visit(page, "History");
  await row("move 'shop.*'").waitFor(); // This fails if there are several.
  await page.getByRole("button", { name: /^Show \d+ steps$/ }).click();
  for (const step of ["The new broker is tested", "Senders move", "Receivers move", "Done"]) await row(`${step}: shop.`).first().waitFor();
  await shoot("history");
  await page.setViewportSize({ width: 390, height: 800 });
  await page.waitForFunction(() => document.documentElement.scrollWidth === 390);
  await shoot("phone-history");
});
process.exit();
