// Checks the page of addresses during a move: node addresses.mjs URL OLD-BROKER [SCREENSHOTS]
import assert from "node:assert/strict";
import { assertAccessible, turn, visit, withConsole } from "./browser.mjs";

const [url, old, screenshots] = process.argv.slice(2);

await withConsole(url, async (page) => {
  const rows = page.locator(".board tbody tr");
  const row = (name) => rows.filter({ has: page.getByRole("link", { name, exact: true }) });
  const heading = (name) => page.getByRole("heading", { name, level: 1 }).waitFor();
  const hasRows = (n) => page.waitForFunction((want) => document.querySelectorAll(".board tbody tr").length === want, n);

  /** Checks the page at the width of a phone, and takes a picture at both widths. */
  async function inspect(name) {
    for (const width of [390, 1360]) {
      await page.setViewportSize({ width, height: 860 });
      await page.waitForFunction((want) => document.documentElement.scrollWidth === want, width);
      if (screenshots) await page.screenshot({ path: `${screenshots}/${name}-${width}.png`, fullPage: true });
    }
    await assertAccessible(page, name);
    assert.equal(await page.locator("main script, main img").count(), 0, `${name} has made elements of a text`);
  }

  await page
    .getByText(/^[1-9][\d,]* in all$/)
    .nth(1)
    .waitFor(); // Passed messages come in, and go out.
  await visit(page, "Addresses");
  await hasRows(40);
  assert.equal(await page.locator(".board .joined").count(), 5);
  await row("shop.carts.created").getByText(/\/s$/).first().waitFor();
  await row("shop.billing.invoices")
    .locator('[data-head="Backlog"]')
    .getByText(/^[\d,]+$/)
    .waitFor();
  await turn("backlogs listed");
  await row("shop.billing.invoices").getByText("growing").waitFor();
  await inspect("rest");
  await page.getByRole("link", { name: "shop.billing.invoices" }).click();
  await page.locator(".figures").getByText("at 1 broker").waitFor();
  await turn("backlog shown");
  await page.locator(".figures").getByText("growing").waitFor();
  await inspect("growing");
  await visit(page, "Addresses");
  await page.getByRole("button", { name: "mailer" }).click();
  await hasRows(4);
  await page.getByRole("searchbox").fill("");
  await turn("at rest");

  await row("shop.carts.created").getByText("done").waitFor();
  await row("shop.checks.out").getByText("done").waitFor();
  await turn("some are done");
  const invoices = row("shop.billing.invoices");
  await invoices.getByText("its receivers to take the backlog").waitFor();
  assert.match(await invoices.locator(".backlog").first().innerText(), /^\d,\d\d\d$/);
  assert.match(await invoices.locator(".backlog").last().innerText(), /^[\d,]+$/);
  await invoices.getByText("emptying").waitFor();
  await row("shop.approvals.ok").getByText('"shop.approvals.in" to be empty').waitFor();
  await page.getByText("27 of 40 addresses done").waitFor();
  await invoices.getByText(/ left at .*\/s\)$/).waitFor();
  await row("shop.carts.created").locator('[data-head="New backlog"]').getByText(/^\d+$/).waitFor();
  await page.getByRole("heading", { level: 1 }).click(); // The search box loses the focus.
  await inspect("move");
  await turn("drawn");
  await visit(page, "History");
  await page.getByRole("row").filter({ hasText: "move 'shop.*'" }).waitFor(); // This fails if carriers have rows of their own.
  await visit(page, "Overview");
  await page.getByRole("button", { name: "Show more" }).click();
  await page.locator(".node").filter({ hasText: "carry-shop-carts-created" }).waitFor();
  const brokers = page.locator(".node").filter({ hasText: "amqp://" });
  assert.equal(await brokers.count(), 2, "each broker is drawn once");
  await visit(page, "Overview");
  await page.getByText("27 of 40 addresses done").waitFor();
  await inspect("overview");
  await page.getByRole("button", { name: /^check 2/ }).click();
  await heading("Addresses");
  await hasRows(2);
  await page.getByRole("button", { name: "Show all steps" }).click();

  await page.getByRole("link", { name: "shop.approvals.in" }).click();
  await heading("shop.approvals.in");
  await hasRows(3);
  await page.getByText("It waits for its receivers to take the backlog.").waitFor();
  await page.getByRole("heading", { name: "Transactions", exact: true }).waitFor();
  await page.locator(".chart canvas").nth(1).waitFor();
  await inspect("address");
  await turn("address shown");
  await page.getByRole("link", { name: old }).first().click();
  await heading(old);
  await page.getByText("13 leaving, 0 arriving").waitFor();
  await page.locator(".chart canvas").waitFor();
  await inspect("hop");
  const markup = await turn("moving");

  await visit(page, "Addresses");
  await page.getByText("The links of 1 address cannot move").waitFor();
  await row(markup).getByText("the new broker, which refuses a link").waitFor();
  await row("invoices").getByText("unauthorized-access").waitFor();
  await turn("held up");
  // The console polls a busy router seldom, but at once when its page becomes visible.
  const showing = await page.evaluate(() => setInterval(() => document.dispatchEvent(new Event("visibilitychange")), 2000));
  await page.locator(".problems li").filter({ hasText: "invoices" }).getByText("move stuck").waitFor();
  await page.locator(".problems li").getByText("to go on: routectl move 'shop.*'").waitFor();
  await page.evaluate((timer) => clearInterval(timer), showing);
  await turn("a problem");
  await inspect("stuck");
  await row(markup).getByRole("link", { name: markup }).click();
  await heading(markup);
  await page.locator(".tags").getByText(markup).waitFor();
  await page.locator(".board .client").getByText(markup).waitFor(); // A name of 28 characters is whole.
  await inspect("stuck-address");
  await turn("refused");

  await visit(page, "Addresses");
  await page.getByText("1–50 of 10,042").waitFor();
  await hasRows(50);
  await inspect("many");
  await page.getByRole("searchbox").fill("many.0999");
  await hasRows(10);
});
