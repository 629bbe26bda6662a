// Rolls a move back in the console, which takes a second confirmation: node undomove.mjs URL
import assert from "node:assert/strict";
import { visit, withConsole } from "./browser.mjs";

await withConsole(process.argv[2], async (page) => {
  const button = (name) => page.getByRole("button", { name, exact: true });
  const dialog = page.getByRole("dialog");

  await visit(page, "History");
  await button("Roll back to revision 1").click();
  await dialog.getByRole("alert").getByText("routectl move orders").waitFor();
  assert.equal(await button("Apply").count(), 0);
  await button("Undo the move anyway").click();
  await button("Apply").click();
  await button("Diff revision 3").click();
  await dialog.getByText("rollback 1 --if-revision 2 --force").waitFor();
});
