// Usage: search.mjs URL QUERY... Types each query into the site's search, and prints its first three hits on one line.
import { withConsole } from "../console/browser.mjs";

const [url, ...queries] = process.argv.slice(2);

await withConsole(url, async (page) => {
  await page.locator(".md-search").click();
  const hits = page.getByRole("option");
  for (const query of queries) {
    await page.keyboard.insertText(query);
    await hits.first().waitFor();
    const links = await hits.evaluateAll((all) => all.slice(0, 3).map((link) => link.pathname + link.hash));
    console.log(links.join(" "));

    await page.keyboard.press("ControlOrMeta+A");
    await page.keyboard.press("Delete");
    await hits.first().waitFor({ state: "detached" });
  }
});
