// Looks at a router with 300 long names, and more links than a picture holds: node crowd.mjs URL [SCREENSHOTS]
import assert from "node:assert/strict";
import { turn, visitName, withConsole } from "./browser.mjs";

const [url, screenshots] = process.argv.slice(2);

await withConsole(url, async (page) => {
  const node = (text) => page.locator(".graph .node").filter({ hasText: text });
  const save = async (name) => {
    for (const colorScheme of screenshots ? ["light", "dark"] : []) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: `${screenshots}/crowd-${name}-${colorScheme}.png` });
    }
  };

  await node("billing").first().waitFor();
  await save("overview");
  await page.getByRole("button", { name: "Show more" }).click();
  await node("billing").nth(250).waitFor();
  const labels = await node("billing").locator("text:first-of-type").allTextContents();
  assert.equal(new Set(labels).size, labels.length);
  assert.deepEqual(await node("no receiver").locator("text:first-of-type").allTextContents(), ["nobody"]);
  await turn("told apart");

  await visitName(page, "pay");
  await node("1 sender").waitFor();
  await node(/^127.0.0.1\nreceiver/).waitFor();
  assert.equal(await node("no receiver").count(), 0);
  await save("name");
});
