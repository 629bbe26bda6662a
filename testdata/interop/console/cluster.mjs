// Follows the README's COLOSSUS through three members, at one without the sender: node cluster.mjs URL [SCREENSHOTS]
import assert from "node:assert/strict";
import { assertAccessible, turn, visit, withConsole } from "./browser.mjs";

const [url, screenshots] = process.argv.slice(2);

await withConsole(url, async (page) => {
  const node = (text) => page.locator(".graph .node").filter({ hasText: text });
  const problems = page.locator(".problems li");
  const coloured = (selector) => page.locator(`.graph ${selector}:is(.error, .warning)`);

  /** Returns each line of the picture, as the labels of the boxes at its ends. */
  const lines = () =>
    page.evaluate(() => {
      const labelAt = ({ x, y }) =>
        [...document.querySelectorAll(".graph .node")]
          .find((box) => {
            const b = box.querySelector("rect").getBBox();
            return x >= b.x - 1 && x <= b.x + b.width + 1 && y >= b.y && y <= b.y + b.height;
          })
          ?.querySelector("text").textContent;
      const ends = (path) => [0, path.getTotalLength()].map((length) => labelAt(path.getPointAtLength(length)));
      const text = (path) => `${ends(path).join(" > ")}${path.classList.contains("error") ? " (red)" : ""}`;
      return [...document.querySelectorAll(".graph .edge")].map(text).sort();
    });

  await node("forbin").filter({ hasText: "at c" }).waitFor();
  await node("3 workers").filter({ hasText: "at a, b" }).waitFor();
  await node("old.jobs").waitFor();
  await page.getByText("Nothing. No route").waitFor();
  const toBlue = ["COLOSSUS > blue", "blue > 127.0.0.1"];
  const others = ["forbin > COLOSSUS", "forbin > old.jobs", "jobs > 3 workers", "old.jobs > jobs"];
  assert.deepEqual(await lines(), [...toBlue, "COLOSSUS > green", "green > 127.0.0.1", ...others].sort());
  assert.doesNotMatch(await page.locator(".graph").textContent(), /route:|link:|\$1|[0-9a-f]{12}/);
  assert.deepEqual(await page.locator(".toolbar .chip").allInnerTexts(), ["a · this router", "b", "c"]);
  assert.equal(await coloured("*").count(), 0);
  await turn("drawn"); // The test stops green now.

  await problems.filter({ hasText: "COLOSSUS → route:green" }).getByText("route down").waitFor();
  await coloured(".edge").waitFor({ state: "attached" });
  await node(/^127.0.0.1\nreceiver/)
    .nth(1)
    .waitFor({ state: "detached" }); // The picture and the problems are polled apart.
  assert.equal(await problems.count(), 1);
  assert.deepEqual(await lines(), [...toBlue, "COLOSSUS > green (red)", ...others].sort());
  assert.deepEqual(await page.locator(".node:has(rect:is(.error, .warning)) text:first-of-type").allTextContents(), ["green"]);
  await assertAccessible(page, "the overview");
  if (screenshots) await page.screenshot({ path: `${screenshots}/cluster-overview.png`, fullPage: true });
  await turn("one problem");

  await problems.locator("p").first().click();
  await page.getByRole("heading", { name: "COLOSSUS", level: 1 }).waitFor();
  await page.getByRole("row").filter({ hasText: "route:green" }).locator(".chip.error").getByText("down").waitFor();
  await node(/^127.0.0.1\nreceiver/)
    .filter({ hasText: "at b" })
    .waitFor();
  await page
    .locator(".legend")
    .filter({ hasText: /green 0\s*failed [1-9]/ })
    .waitFor();
  await assertAccessible(page, "the page of a name");
  await visit(page, "Routes");
  const colossus = page.getByRole("row").filter({ hasText: "COLOSSUS" });
  await colossus.locator(".chip.error").getByText("down").waitFor();
  await colossus.locator('[data-head="Rate"]').getByText("/s").waitFor();
  await page.getByRole("row").filter({ hasText: "3 workers at a, b" }).waitFor();
  await visit(page, "Hops");
  await page.getByText("member of the cluster").first().waitFor();
  await visit(page, "Cluster");
  await page.getByText("No peer is listed.").waitFor();
});
