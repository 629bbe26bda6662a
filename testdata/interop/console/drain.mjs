// Drains a broker whose standby is down, and workers whose other share has no receiver: node drain.mjs URL BROKER
import assert from "node:assert/strict";
import { inspect, partsOf, turn, visit, visitName, withConsole } from "./browser.mjs";

const [url, broker] = process.argv.slice(2);

await withConsole(url, async (page) => {
  const { button, dialog, field, row, sees } = partsOf(page);
  const stranded = (names, time) =>
    `the drain leaves ${names} without a route that can take its place: those messages wait, and fail after ${time}; pre-settled ones are lost`;
  async function warnings() {
    await dialog.locator(".notice").first().waitFor();
    return dialog.locator(".notice").allInnerTexts();
  }
  async function confirm(verb) {
    await dialog.getByRole("button", { name: verb, exact: true }).click();
    await dialog.waitFor({ state: "detached" });
  }

  await visit(page, "Hops");
  await button("Drain a hop").click();
  await field("Hop").fill(broker);
  assert.deepEqual(await warnings(), [stranded("jobs", "2s")]);
  await inspect(page, "drain-hop");
  await confirm("Drain");
  await turn("hop drained");

  await visitName(page, "WORK");
  await button("Drain").click();
  assert.deepEqual(await warnings(), [stranded("WORK, split", "3s")]);
  await inspect(page, "drain-name");
  await confirm("Drain");

  // A paused name is drained, and not down, in the list, in the picture and in the explanation.
  await visit(page, "Routes");
  await row("WORK").getByText("drained", { exact: true }).first().waitFor();
  await row("split").getByText("route:WORK drained").waitFor();
  await inspect(page, "drain-routes");
  await visitName(page, "split");
  await page.locator("svg").getByText("drained", { exact: true }).first().waitFor();
  await inspect(page, "drain-picture");
  const prediction = "The next message waits for route:WORK (drained), and fails after 3s.";
  await sees(prediction);
  await page.getByText(prediction).evaluate((element) => element.scrollIntoView({ block: "center" }));
  await inspect(page, "drain-explanation");
  await turn("name drained");

  await visit(page, "Hops");
  await row(broker).getByRole("button", { name: "Undrain" }).click();
  await confirm("Undrain");
});
