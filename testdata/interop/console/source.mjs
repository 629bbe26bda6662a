// Adds a source, with white space around what is typed, and deletes it: node source.mjs URL QUEUE-URL
import { inspect, partsOf, turn, visit, withConsole } from "./browser.mjs";

await withConsole(process.argv[2], async (page) => {
  const { button, field, row, dialog, sees } = partsOf(page);
  await visit(page, "Sources");
  await button("Add source").click();
  await field("Name").fill("jobs ");
  await field("URL").fill(` ${process.argv[3]} `);
  await field("To").fill("workers ");
  await button("Add").click();
  await row("jobs").getByText("running").waitFor();
  await inspect(page, "sources");
  await turn("added");

  await button("Delete jobs").click();
  await dialog.getByRole("button", { name: "Delete" }).click();
  await sees("No source is listed");
});
