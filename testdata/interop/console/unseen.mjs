// Edits beside changes that the page has not shown, and previews of large changes: node unseen.mjs URL AMQP-PORT DIRECTORY
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import rhea from "rhea";
import { apiOf, inspect, partsOf, turn, visit, visitName, visitTable, withConsole } from "./browser.mjs";

const [url, port, directory] = process.argv.slice(2);
const { read, write } = apiOf(url);
const routesOf = (pattern) => read(`routes?pattern=${pattern}`);
const revision = async () => (await read("status")).revision;
const many = (prefix, length) => Array.from({ length }, (_, i) => ({ pattern: `${prefix}/${i}`, address: "null" }));

const clients = rhea.connect({ host: "127.0.0.1", port, reconnect: false });
for (const source of ["blue", "green", "blue"]) await once(clients.open_receiver(source), "receiver_open");
await once(clients.open_receiver({ source: { address: "jobs", distribution_mode: "move" } }), "receiver_open");

await withConsole(url, async (page) => {
  const { button, field, row, dialog, sees, apply } = partsOf(page);

  /** Makes a change that the page does not show before the click, as it happens between two polls. */
  async function changeBehindThePage(change, click) {
    const isPoll = ({ pathname }) => /^\/api\/v1\/(history|routes|names|sources)$/.test(pathname);
    const { promise, resolve } = Promise.withResolvers();
    await page.route(isPoll, (route) => promise.then(() => route.fallback()));
    await change();
    await click();
    resolve();
    await page.unrouteAll({ behavior: "wait" });
  }

  /** Checks that the dialog shows another's change, and applies nothing until the user has confirmed it. */
  async function assertConflict(text) {
    await dialog.getByText("Somebody has changed the table").waitFor();
    await dialog.locator(".diff").first().getByText(text).first().waitFor();
    assert.equal(await button("Apply").getAttribute("aria-disabled"), "true");
  }

  // Undo of a large change would also delete a name that the History has not shown.
  await write("POST", "routes", many("loaded", 120));
  const loaded = await revision();
  await visit(page, "History");
  await button(`Undo revision ${loaded}`).waitFor();
  await changeBehindThePage(
    () => write("POST", "routes", { pattern: "theirs", address: "null" }),
    () => button(`Undo revision ${loaded}`).click(),
  );
  await assertConflict("theirs");
  assert.equal(await dialog.locator(".diff .removed").count(), 121);
  await dialog.getByText("This leaves out 21 other names").waitFor();
  await inspect(page, "unseen-undo");
  await button("Back").click();

  // So would a load.
  const file = `${directory}/chosen.routes`;
  await writeFile(file, "only --> null\n");
  await visit(page, "Routes");
  await row("loaded/0").waitFor();
  const [chooser] = await Promise.all([page.waitForEvent("filechooser"), button("Load a file").click()]);
  await write("POST", "routes", { pattern: "while-choosing", address: "null" });
  await sees("of 126");
  await chooser.setFiles(file);
  await assertConflict("while-choosing");
  await button("Back").click();

  // The form of one route shows a change of its column, and so does Delete.
  await visitTable(page);
  await button("Edit loaded/0").click();
  await field("Note").fill("mine");
  await write("PATCH", "routes", { pattern: "loaded/0", address: "null", note: "not mine" });
  await button("Preview").click();
  await assertConflict("not mine");
  await inspect(page, "unseen-form");
  await field("I have checked the new preview").check();
  await apply();
  await row("loaded/0").getByText("mine", { exact: true }).waitFor();
  await changeBehindThePage(
    () => write("PATCH", "routes", { pattern: "loaded/1", address: "null", note: "still needed" }),
    () => button("Delete loaded/1").click(),
  );
  await assertConflict("still needed");
  await button("Back").click();

  // Changes of other names are in nobody's way, even if they come first several times.
  await button("Edit loaded/2").click();
  await field("Note").fill("applied");
  await write("POST", "routes", { pattern: "before-the-preview", address: "null" });
  await button("Preview").click();
  await button("Apply").waitFor();
  const others = many("busy", 3);
  const comeFirst = (route) => write("POST", "routes", others.pop()).then(() => route.fallback());
  await page.route(({ pathname, search }) => pathname === "/api/v1/apply" && search === "", comeFirst, { times: others.length });
  await apply();
  assert.equal((await routesOf("loaded/2"))[0].note, "applied");
  assert.equal((await routesOf("busy/0")).length, 1);

  // A source that somebody has replaced is not deleted in place of the old one.
  await write("POST", "sources", { name: "pull", url: "amqp://127.0.0.1:1/old" });
  await visit(page, "Sources");
  await button("Delete pull").click();
  await write("DELETE", "sources/pull");
  await write("POST", "sources", { name: "pull", url: "amqp://127.0.0.1:1/new" });
  await dialog.getByRole("button", { name: "Delete" }).click();
  await dialog.getByText("Somebody has changed this source").waitFor();
  await button("Close").click();
  assert.equal((await read("sources")).length, 1);
  await turn("conflicts");

  // A rollback tells of each name, and of a pause.
  const before = await revision();
  await write("POST", "routes", many("team", 13));
  await write("POST", "hops/drain", { hop: "route:jobs" });
  await visit(page, "History");
  await button(`Undo revision ${await revision()}`).waitFor();
  await button(`Roll back to revision ${before}`).click();
  await dialog.locator(".notice").getByText("ends the pause of jobs").waitFor();
  await dialog.getByText("and 3 more names").click();
  assert.equal(await dialog.locator(".summary").filter({ visible: true }).count(), 13);
  await inspect(page, "whole-rollback");
  await apply();

  // A preview calls receivers by their name, and a chart has one line for each.
  await write("POST", "routes", [
    { pattern: "fan", address: "route:blue" },
    { pattern: "fan", address: "route:green" },
  ]);
  await write("POST", "messages", { address: "fan" });
  await visitName(page, "fan");
  await button("Edit").click();
  await button("Remove destination 1").click();
  await button("Preview").click();
  await dialog.locator('[data-head="Now"]').getByText("blue").first().waitFor();
  assert.match(await dialog.locator('[data-head="Afterwards"]').innerText(), /^green\b/);
  await inspect(page, "named-receivers");
  await apply();
  await visitName(page, "blue");
  await page.locator(".legend").getByText("127.0.0.1").first().waitFor();
  assert.equal(await page.locator(".legend").getByText("link:").count(), 2);

  await visitName(page, "jobs");
  await button("Edit").click();
  await dialog.getByText("Workers are attached to this name").waitFor();
  await inspect(page, "attached-workers");
});
clients.close();
