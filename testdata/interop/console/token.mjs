// Logs in to the console with a token and no user name: node token.mjs URL REFUSED-TOKEN TOKEN
import { turn, withConsole } from "./browser.mjs";

const [url, refused, token] = process.argv.slice(2);

await withConsole(url, async (page) => {
  const password = page.getByLabel("Password", { exact: true });
  await password.fill(refused);
  await password.press("Enter");
  await page.getByText("not for the audience").waitFor();
  await password.fill(token);
  await password.press("Enter");
  await page.locator(".node").filter({ hasText: "old/*" }).waitFor();
  await turn("logged in");
});
