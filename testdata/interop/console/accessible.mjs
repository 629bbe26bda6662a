// Checks each page and dialog of router --example with axe-core, in both themes: node accessible.mjs URL [SCREENSHOTS]
import { assertAccessible, turn, withConsole } from "./browser.mjs";

const [url, screenshots] = process.argv.slice(2);
const [, canary] = await (await fetch(`${url}/api/v1/routes?pattern=pay`)).json();

/** Each page, with something that it shows once it has its data. */
const PAGES = {
  overview: ".problems li",
  "address?name=pay": "button:text('Take out')",
  "overview?address=pa": ".suggestions a",
  routes: "tbody tr",
  "routes?view=all": "button:text('Delete')",
  "address?pattern=*": ".empty",
  hops: "tbody tr",
  [`hop?name=${canary.address.replace("/canary", "")}`]: "tbody tr",
  addresses: ".empty a",
  connections: "tbody tr",
  history: "tbody tr",
  sources: ".empty",
  cluster: ".empty",
};

await withConsole(url, async (page) => {
  const button = (name) => page.getByRole("button", { name, exact: true });

  async function inspect(name) {
    for (const width of [390, 1360]) {
      await page.setViewportSize({ width, height: 860 });
      await page.waitForFunction((want) => document.documentElement.scrollWidth === want, width);
      await assertAccessible(page, `${name} at ${width} px`);
      for (const colorScheme of screenshots ? ["dark", "light"] : []) {
        await page.emulateMedia({ colorScheme });
        await page.screenshot({ path: `${screenshots}/${name}-${width}-${colorScheme}.png`, fullPage: true });
      }
      await turn(`${name} at ${width} px`);
    }
  }

  await page.emulateMedia({ reducedMotion: "reduce" }); // Without a graphics card, the moving lines would take most of the CPU.
  await turn("open");
  for (const [fragment, content] of Object.entries(PAGES)) {
    await page.goto(`${url}/#/${fragment}`);
    await page.locator(content).first().waitFor();
    await inspect(fragment.replace(/=.*/, "").replace("?", "-"));
  }
  await page.goto(`${url}/#/address?name=pay`);
  await button("Edit").click();
  await inspect("shares");
  await page.getByRole("radio", { name: "The first that is up" }).click();
  await inspect("failover");
  await button("Preview").click();
  await button("Apply").waitFor();
  await inspect("preview");
});
