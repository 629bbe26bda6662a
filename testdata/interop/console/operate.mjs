// Operates a router in the console, as an admin and then as a viewer: node operate.mjs URL
import assert from "node:assert/strict";
import { turn, visit, visitName, visitTable, withConsole } from "./browser.mjs";

const MARKUP = "<script>alert(1)</script><img src=x onerror=alert(2)>";

await withConsole(process.argv[2], async (page) => {
  const button = (name) => page.getByRole("button", { name, exact: true });
  const field = (name) => page.getByLabel(name, { exact: true });
  const row = (text) => page.getByRole("row").filter({ hasText: text });
  const dialog = page.getByRole("dialog").last();

  async function logIn(user, password = "secret") {
    await field("User").fill(user);
    await field("Password").fill(password);
    await page.keyboard.press("Enter");
  }

  async function apply(...expected) {
    for (const text of expected) await dialog.getByText(text).first().waitFor();
    await button("Apply").click();
    await dialog.waitFor({ state: "detached" });
  }

  await logIn("ada", "wrong");
  await page.getByText("wrong user name or password").waitFor();
  await logIn("ada");
  await page.locator(".node").filter({ hasText: "old/*" }).waitFor();
  await turn("logged in");

  // A route is added with the keyboard alone. Its preview names the address that has just been refused.
  await visit(page, "Routes");
  await button("Add route").press("Enter");
  await dialog.waitFor();
  await page.keyboard.type("orders/*");
  await page.keyboard.press("Tab");
  await page.keyboard.type("route:inbox");
  await page.keyboard.press("Enter");
  await dialog.getByRole("row").filter({ hasText: "orders/eu" }).getByText("unrouted").waitFor();
  await turn("previewed"); // The test adds another name now, which is not in the way.
  await apply();
  await row("orders/*").waitFor();
  await turn("added");

  await visitName(page, "orders/us");
  await page.locator(".step.hop.lit").getByText("receiver", { exact: true }).waitFor();
  await field("Body").fill("from the page");
  await button("Send").click();
  await page.getByText("accepted").waitFor();

  await field("Pattern").fill("*");
  await button("Start").click();
  await page.getByText("Waiting for a message").waitFor();
  await turn("tracing");
  await row("orders/traced").getByText("accepted").first().waitFor();

  await visit(page, "History");
  await button("Diff revision 3").click();
  await dialog.locator(".added").getByText("route:inbox").waitFor();
  await page.keyboard.press("Escape");
  await button("Roll back to revision 2").click();
  await apply("orders/traced");
  await turn("rolled back");

  await visitTable(page);
  await button("Edit old/*").click();
  await field("Pattern").fill(MARKUP);
  await field("Note").fill(MARKUP);
  await button("Preview").click();
  await apply(MARKUP, "old/*");
  await button(`Edit ${MARKUP}`).click();
  await field("Note").fill("");
  await dialog.getByText("More columns").click();
  await field("Optional").check();
  await button("Preview").click();
  await apply("is now optional");
  await button("Delete meanwhile").click();
  await apply("meanwhile");
  await page
    .locator("input[type=file]")
    .setInputFiles({ name: "bad.routes", mimeType: "text/plain", buffer: Buffer.from("a --> null\nb -->\n") });
  await dialog.getByText("line 2").waitFor();
  await button("Back").click();
  await page
    .locator("input[type=file]")
    .setInputFiles({ name: "failing.routes", mimeType: "text/plain", buffer: Buffer.from("a --> null\nexpect: a --> amqp://b\n") });
  await dialog.getByText(/refused.*expect test failed/).waitFor();
  await button("Back").click();
  await page.getByRole("searchbox").fill("ONERROR");
  await page.getByText("1–1 of 1").waitFor();

  await visit(page, "Hops");
  await button("Drain a hop").click();
  await field("Hop").fill(await turn("which hop"));
  await button("Drain").click();
  await row("drained").waitFor();

  await visit(page, "Connections");
  await page.getByRole("button", { name: /^Close connection \d/ }).click();
  await button("Close connection").click();
  await turn("closed");

  await button("Log out").click();
  await logIn("vic");
  await page.setViewportSize({ width: 390, height: 800 });
  const editControls = page.getByRole("button", { name: /^(Add|Edit|Delete|Load|Roll back|Undo|Drain|Undrain|Close|Send|Resume)/ });
  const pages = { Routes: MARKUP, Overview: MARKUP, History: "alert(1)", Hops: "drained", Sources: "No source" };
  for (const [name, text] of Object.entries({ ...pages, Connections: "No link", Cluster: "not a member" })) {
    if (name === "Cluster")
      await page.goto(`${process.argv[2]}/#/cluster`); // The menu lacks it without a cluster.
    else await visit(page, name);
    await page.locator("main :not(title)").getByText(text).filter({ visible: true }).first().waitFor();
    assert.equal(await editControls.count(), 0, `${name} has edit controls`);
    assert.equal(await page.locator("main script, main img").count(), 0, `${name} has made elements of a pattern`);
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390, `${name} is too wide`);
  }
  await visit(page, "Routes");
  await page.getByRole("link", { name: MARKUP }).click();
  await page.getByRole("heading", { name: MARKUP, level: 1 }).waitFor();
  await page.locator(".changes summary").first().click();
  await page.locator(".changes").getByText(MARKUP).first().waitFor();
  assert.equal(await editControls.count(), 0, "the page of a name has edit controls");
  assert.equal(await page.locator("main script, main img").count(), 0, "the page of a name has made elements of a pattern");
  assert.equal(await page.getByRole("heading", { name: "Trace" }).count(), 0);
  const write = { method: "POST", headers: { "Content-Type": "application/json" }, body: '{"pattern": "a", "address": "null"}' };
  assert.equal(await page.evaluate(async (init) => (await fetch("/api/v1/routes", init)).status, write), 403);
});
