// Edits a name at one member of a cluster, and rolls that back: node clusteredit.mjs URL
import { partsOf, turn, visit, visitName, withConsole } from "./browser.mjs";

await withConsole(process.argv[2], async (page) => {
  const { button, field, dialog, apply } = partsOf(page);
  await visitName(page, "orders");
  await button("Edit").click();
  await field("Destination 1").fill("route:green");
  await button("Preview").click();
  await button("Apply").waitFor();
  await turn("previewed"); // The test edits at another member now.

  await button("Apply").click();
  await dialog.locator(".diff .added").getByText("meanwhile").waitFor();
  await field("I have checked the new preview").check();
  await apply();
  await turn("edited");

  await visit(page, "History");
  await button("Roll back to revision 1").click();
  await apply();
});
