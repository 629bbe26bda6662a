// Checks the console's less common paths on a router with a large table file: node details.mjs URL STUCK-HOP
import assert from "node:assert/strict";
import rhea from "rhea";
import { turn, visit, visitName, visitTable, withConsole } from "./browser.mjs";

const [url, stuck] = process.argv.slice(2);

// This hop takes each link, and gives it no credit.
const [host, port] = stuck.split(":");
const hop = rhea.create_container({ credit_window: 0 });
hop.on("receiver_open", ({ receiver }) => receiver.set_target(receiver.remote.attach.target));
hop.on("disconnected", () => {});
hop.listen({ host, port });

async function write(method, path, body) {
  const response = await fetch(`${url}/api/v1/${path}`, {
    method,
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify(body),
  });
  assert.ok(response.ok, await response.text());
}

const read = async (path) => (await fetch(`${url}/api/v1/${path}`)).json();

await withConsole(url, async (page) => {
  const button = (name) => page.getByRole("button", { name, exact: true });
  const field = (name) => page.getByLabel(name, { exact: true });
  const row = (text) => page.getByRole("row").filter({ hasText: text });
  const dialog = page.getByRole("dialog").last();
  const sees = (text) => page.getByText(text).filter({ visible: true }).first().waitFor();
  const load = (text) =>
    page.locator("input[type=file]").setInputFiles({ name: "t.routes", mimeType: "text/plain", buffer: Buffer.from(text) });

  async function search(text) {
    await page.getByRole("searchbox").fill(text);
    await page.waitForURL(`**/*=${encodeURIComponent(text)}`);
  }

  // A login begins in the first field, and returns to the page with its search.
  const note = "one\ntwo\u202e";
  await write("POST", "routes", { pattern: "moving", address: "route:old", note });
  await visitTable(page);
  await search("moving");
  await page.getByRole("link", { name: "Log in" }).click();
  await page.locator("input[name=user]:focus").fill("ada");
  await field("Password").fill("secret");
  await page.keyboard.press("Enter");
  await button("Log out").waitFor();
  await sees("1–1 of 1");
  await sees("one\\ntwo\\u202e");
  await turn("logged in");

  // An edit changes only what was typed, and keeps what somebody else has set meanwhile.
  await button("Edit moving").click();
  await button("Preview").click();
  await sees("No route differs");
  assert.equal(await button("Apply").count(), 0);
  await button("Back").click();
  await field("Address").fill("route:new ");
  await button("Preview").click();
  await sees("new gets all messages, old removed");
  await sees("1 route added, 1 route removed");
  await write("PATCH", "routes", { pattern: "moving", address: "route:old", timeout: "9s" });
  await button("Apply").click();
  await sees("changed the table meanwhile");
  await field("I have checked the new preview").check();
  await button("Apply").click();
  await dialog.waitFor({ state: "detached" });
  const [moved] = await read("routes?pattern=moving");
  assert.deepEqual([moved.address, moved.timeout, moved.note], ["route:new", "9s", note]);
  await turn("edited");

  // The preview of a load has totals, the match mode, and a warning about the table file.
  await load("match: first\na --> null\n");
  await sees(/1 route added, \d+ routes removed, match mode changed/);
  await sees("match: all → first");
  await sees("This does not edit main.routes");
  await button("Back").click();

  // A hop that is down is marked wherever its address is shown, and so is one that takes nothing.
  await search("broker");
  await row("broker/down").locator(".chip.error").getByText("down").waitFor();
  await row("broker/stuck").getByText("blocked").waitFor();
  assert.equal(await row("broker/login").locator(".chip:is(.error, .warning)").count(), 0);
  await visit(page, "Hops");
  await row("blocked").getByText("has taken nothing").waitFor();
  await visitName(page, "broker/down");
  await field("Properties").fill("a=1, junk");
  await page.locator(".step.hop.error").waitFor();
  await sees('"junk" is ignored');
  await turn("faults shown");

  // In a long picture, the names and the path of an address are in sight.
  const isInSight = async (text) => {
    const node = await page.locator(".node").filter({ hasText: text }).boundingBox();
    return node.y - (await page.locator(".graph").boundingBox()).y < 700;
  };
  await visit(page, "Overview");
  assert.ok(await isInSight("shard"));
  await search("tenant/99");
  await page.locator(".graph.focused").waitFor();
  assert.ok(await isInSight("tenant/99"));
  await search("tenant/399");
  await page.locator(".node.lit").filter({ hasText: "tenant/399" }).waitFor();
  await page.setViewportSize({ width: 390, height: 800 });
  await search("broker/down");
  const hop = await page.locator(".outline .related").filter({ hasText: "127.0.0.1" }).first().boundingBox();
  assert.ok(hop.x + hop.width <= 390, "the hop is off the screen");
  await turn("topology shown");

  // A member of a cluster cannot edit the routes of its files.
  await page.route("**/api/v1/cluster?*", (route) => route.fulfill({ json: [{ name: "a" }], headers: { "X-Total-Count": "1" } }));
  await page.reload(); // The menu asks at once whether there is a cluster.
  await visitTable(page);
  await row("broker/down").getByText("edit its file").waitFor();

  // A member shows whom it reaches, and one of an older release claims nothing.
  const member = { state: "ok", revision: 1, lag: 0, checksum: "", advertise: "", reason: "", warning: "" };
  const members = [
    { ...member, name: "east-1", warning: "<b>no AMQP</b>", connected: ["x"], disconnected: ["y"], logSurvives: 1, chunksSurvive: 0 },
    { ...member, name: "east-2" },
  ];
  await page.route("**/api/v1/cluster", (route) => route.fulfill({ json: members }));
  await visit(page, "Cluster");
  for (const text of ["not y", "warning"]) await row("east-1").getByText(text).waitFor();
  assert.equal(await row("east-1").locator('[data-head="Survives failures"]').textContent(), "0");
  await sees("<b>no AMQP</b>");
  assert.doesNotMatch(await row("east-2").innerText(), /warning|NaN|undefined/);

  // The overview does not call a router healthy that no longer answers.
  await visit(page, "Overview");
  await sees("hop blocked");
  await page.route("**/api/v1/**", (route) => route.abort("connectionrefused"));
  await sees("Unknown. The router does not answer");
  await sees("What you see is from");
});
process.exit(0); // The router stays connected to the hop.
