// What the console's browser tests share. A script and its Go test take turns, by lines of standard output and input.
import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import axe from "axe-core";
import { chromium } from "playwright-core";

const input = createInterface({ input: process.stdin });
const lines = input[Symbol.asyncIterator]();

/** Prints the name of a step, and waits until the test has done its part. */
export async function turn(name) {
  console.log(name);
  return (await lines.next()).value;
}

/** Runs a scenario in a page. It fails on a script error, a policy violation, a dialog, or a request to another origin. */
export async function withConsole(url, scenario) {
  const browser = await chromium.launch({ executablePath: "/usr/bin/chromium", args: ["--no-sandbox"] });
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 } });
  const page = await context.newPage();
  page.setDefaultTimeout(45_000);
  const faults = [];
  page.on("pageerror", (error) => faults.push(String(error)));
  page.on("dialog", (dialog) => faults.push(`a dialog: ${dialog.message()}`) && dialog.dismiss());
  page.on("request", (request) => request.url().startsWith(url) || faults.push(`a request for ${request.url()}`));
  page.on("console", (message) => {
    // A refusal by the API or of a connection is logged too, and is no fault of the page.
    if (message.type() === "error" && !/status of 4(0[0139]|12)|ERR_CONNECTION_RE(FUSED|SET)/.test(message.text()))
      faults.push(message.text());
  });
  try {
    await page.goto(url);
    await scenario(page);
    assert.deepEqual(faults, []);
    console.log("done");
  } catch (error) {
    console.error(faults, await page.locator("body").innerText());
    throw error;
  } finally {
    await browser.close();
    input.close();
  }
}

/** Returns the locators and actions that most scenarios need. */
export function partsOf(page) {
  const button = (name) => page.getByRole("button", { name, exact: true });
  const dialog = page.getByRole("dialog").last();
  return {
    button,
    dialog,
    field: (name) => page.getByLabel(name, { exact: true }),
    row: (text) => page.getByRole("row").filter({ hasText: text }),
    sees: (text) => page.getByText(text).filter({ visible: true }).first().waitFor(),
    async apply() {
      await button("Apply").click();
      await dialog.waitFor({ state: "detached" });
    },
  };
}

/** Returns functions that read and write through the API, beside the page. */
export function apiOf(url, headers = {}) {
  async function call(method, path, body) {
    const init = { method, headers: { ...headers, "Content-Type": "application/json" }, body: body && JSON.stringify(body) };
    const response = await fetch(`${url}/api/v1/${path}`, init);
    assert.ok(response.ok, `${method} ${path}: ${await response.clone().text()}`);
    return response.json();
  }
  return { read: (path) => call("GET", path), write: call };
}

/** Checks that the page is accessible, and saves it in both themes if $SCREENSHOTS names a directory. */
export async function inspect(page, name) {
  await assertAccessible(page, name);
  if (!process.env.SCREENSHOTS) return;
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${colorScheme}.png` });
  }
}

/** The entry of the menu for each page that is a tab. */
const SECTIONS = {
  Addresses: "Hops",
  Connections: "Hops",
  Sources: "Hops",
};

/** Goes to a page by the menu, and by its tab if it has one. */
export async function visit(page, name) {
  await page
    .getByRole("navigation")
    .getByRole("link", { name: SECTIONS[name] ?? name })
    .click();
  if (SECTIONS[name]) await page.locator(".tabs").getByRole("link", { name }).click();
  await page.getByRole("heading", { name, level: 1 }).waitFor();
}

/** Goes to the table of all routes. */
export async function visitTable(page) {
  await visit(page, "Routes");
  await page.getByRole("button", { name: "All routes" }).click();
}

/** Opens the page of a name by the overview's field. */
export async function visitName(page, name) {
  await visit(page, "Overview");
  await page.getByLabel("Name", { exact: true }).fill(name);
  await page.getByRole("button", { name: "Open", exact: true }).click();
  await page.getByRole("heading", { name, level: 1 }).waitFor();
}

/** Fails if axe-core finds a serious fault or an empty table header on the page, in the light or the dark theme. */
export async function assertAccessible(page, name) {
  if (!(await page.evaluate(() => "axe" in globalThis))) await page.evaluate(axe.source);
  for (const colorScheme of ["dark", "light"]) {
    await page.emulateMedia({ colorScheme });
    const { violations } = await page.evaluate(() => globalThis.axe.run({ resultTypes: ["violations"], preload: false }));
    const found = violations.filter((v) => ["serious", "critical"].includes(v.impact) || v.id === "empty-table-header");
    assert.deepEqual(
      found.flatMap((v) => v.nodes.map((node) => `${v.id}: ${node.html}: ${node.failureSummary}`)),
      [],
      `${name}, ${colorScheme}`,
    );
  }
}
