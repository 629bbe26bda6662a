// Edits beside a second tab, with dropped answers, and at a frozen router: node conflicts.mjs URL DIRECTORY
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { apiOf, inspect, partsOf, turn, visit, withConsole } from "./browser.mjs";

const [url, directory] = process.argv.slice(2);
const { read, write } = apiOf(url);
const has = async (pattern) => (await read(`routes?pattern=${pattern}`)).length > 0;
const revision = async () => (await read("status")).revision;

async function previewRoute(page, pattern) {
  const { button, field } = partsOf(page);
  await visit(page, "Routes");
  await button("Add route").click();
  await field("Pattern").fill(pattern);
  await field("Address").fill("null");
  await button("Preview").click();
  await button("Apply").waitFor();
}

await withConsole(url, async (page) => {
  const { button, field, dialog, sees, apply } = partsOf(page);
  const isEdit = ({ pathname, search }) => pathname === "/api/v1/apply" && !search.includes("dryRun");

  // After a conflict, no number of clicks applies the change, and the notice names the other one.
  const first = await revision();
  await write(
    "POST",
    "routes",
    Array.from({ length: 15 }, (_, i) => ({ pattern: `team/${i}`, address: "null" })),
  );
  await visit(page, "History");
  await sees("and 5 more names");
  await button(`Roll back to revision ${first}`).click();
  await button("Apply").waitFor();
  const tab = await page.context().newPage();
  await tab.goto(url);
  await previewRoute(tab, "urgent");
  await partsOf(tab).apply();
  await tab.close();
  await button("Apply").dblclick();
  await dialog.locator(".diff .added").getByText("urgent").waitFor();
  await field("I have checked the new preview").waitFor();
  await button("Apply").click({ force: true });
  await inspect(page, "conflict");
  assert.ok(await has("urgent"));
  await field("I have checked the new preview").check();
  await apply();
  assert.ok(!(await has("urgent")));
  await inspect(page, "history");
  await turn("a conflict");

  // A file is applied as it was previewed.
  const file = `${directory}/chosen.routes`;
  await writeFile(file, "previewed --> null\n");
  await visit(page, "Routes");
  await page.locator("input[type=file]").setInputFiles(file);
  await button("Apply").waitFor();
  await writeFile(file, "match: all\n");
  await apply();
  assert.ok(await has("previewed"));
  await page.locator("input[type=file]").setInputFiles(file);
  await sees("the file has no route");
  await button("Back").click();

  // The history shows that an edit whose answer was dropped has been applied.
  await previewRoute(page, "dropped");
  await page.route(isEdit, (route) => route.fetch().then(() => route.abort("connectionreset")), { times: 1 });
  await apply();
  await sees(`Applied, as revision ${await revision()}`);
  assert.ok(await has("dropped"));

  // An edit that never arrived can be sent again. Another change of the same size is not taken for it.
  await previewRoute(page, "lost");
  await page.route(isEdit, (route) => route.abort("connectionreset"), { times: 1 });
  await button("Apply").click();
  await sees("may have been applied");
  await inspect(page, "doubt");
  await write("POST", "routes", { pattern: "other", address: "null" });
  await sees("your change was not applied");
  await field("I have checked the new preview").check();
  await apply();
  assert.ok(await has("lost"));

  // The history also shows what became of a drain, and of a source.
  const submitWithoutAnswer = async (path, verb) => {
    const isWrite = ({ pathname, search }) => pathname === `/api/v1/${path}` && search === "";
    await page.route(isWrite, (route) => route.fetch().then(() => route.abort("connectionreset")), { times: 1 });
    await dialog.getByRole("button", { name: verb, exact: true }).click();
    await sees("Your change was applied.");
    await button("Dismiss").click();
  };
  await visit(page, "Hops");
  await button("Drain a hop").click();
  await field("Hop").fill("amqp://127.0.0.1:1");
  await submitWithoutAnswer("hops/drain", "Drain");
  await visit(page, "Sources");
  await button("Add source").click();
  await field("Name").fill("jobs ");
  await field("URL").fill("amqp://127.0.0.1:1/jobs");
  await submitWithoutAnswer("sources", "Add");

  // An empty table that was stored can be loaded.
  await write("POST", "apply", { ops: [{ operation: "clear" }] });
  await visit(page, "Routes");
  const [stored] = await Promise.all([page.waitForEvent("download"), button("Store").click()]);
  await write("POST", "routes", { pattern: "after-the-store", address: "null" });
  await sees("after-the-store");
  await page.locator("input[type=file]").setInputFiles(await stored.path());
  await apply();
  assert.ok(!(await has("after-the-store")));

  // A trace outlasts the freeze below.
  const tracing = await page.context().newPage();
  await tracing.goto(`${url}/#/address?name=frozen`);
  await partsOf(tracing).button("Start").click();
  await partsOf(tracing).sees("Waiting for a message");

  // A frozen router is offline. An edit that waits for it stays in view until the history has it.
  await previewRoute(page, "frozen");
  await turn("freeze");
  await button("Apply").click();
  await sees("Waiting for the router");
  await button("Close").click();
  await dialog.waitFor({ state: "detached" });
  await sees("may have been applied");
  await page.locator("#state").getByText("offline").waitFor();
  await sees(/What you see is from .*, \d+ s ago/);
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/offline.png` });
  // A page that is offline hides the notices of its cards.
  await tracing.getByText("The trace goes on when it does").waitFor({ state: "attached" });
  await turn("thaw");
  await sees("Your change was applied");
  await page.locator("#state").getByText("live").waitFor();
  assert.ok(await has("frozen"));
  await tracing.getByText("The trace goes on when it does").waitFor({ state: "detached" });
  await write("POST", "messages", { address: "frozen" });
  await partsOf(tracing).sees("1 traced, with a gap");
});
