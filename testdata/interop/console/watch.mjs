// Keeps the console open at the fragments that standard input names, until an empty line: node watch.mjs URL
import { turn, withConsole } from "./browser.mjs";

await withConsole(process.argv[2], async (page) => {
  for (let fragment = await turn("open"); fragment; fragment = await turn("open")) {
    await page.goto(`${process.argv[2]}/#/${fragment}`);
    await page.locator("tbody tr, .graph, .empty").first().waitFor();
  }
});
