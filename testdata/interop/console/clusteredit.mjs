// Edits a name at one member of a cluster, and rolls that back: node clusteredit.mjs URL
import { inspect, partsOf, turn, visit, visitName, withConsole } from "./browser.mjs";

await withConsole(process.argv[2], async (page) => {
  const { button, field, dialog, sees, apply } = partsOf(page);
  await visitName(page, "orders");
  await button("Edit").click();
  await field("Destination 1").fill("route:green");
  await button("Preview").click();
  await button("Apply").waitFor();
  await turn("previewed"); // The test edits at another member now.

  await apply(); // That edit is of another name.
  await turn("edited");

  // The page gets no newer history while the test makes an edit that the rollback would take back.
  await visit(page, "History");
  await button("Undo revision 3").waitFor();
  const { promise, resolve } = Promise.withResolvers();
  await page.route(/\/history\?/, (route) => promise.then(() => route.fallback()));
  await turn("looking at the history");
  await button("Roll back to revision 1").click();
  resolve();
  await button("Apply").click({ force: true });
  await dialog.locator(".diff .added").getByText("unseen").waitFor();
  await turn("warned");
  await field("I have checked the new preview").check();
  await apply();
  await turn("rolled back"); // The test shuts the other member down now.

  await sees("was shut down, so only its log");
  await visit(page, "Routes");
  await sees("was shut down, so its figures are missing");
  await inspect(page, "shut-down");
  await visit(page, "Addresses");
  await sees("was shut down, so it has no links");
});
