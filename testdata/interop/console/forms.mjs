// Checks that a form changes only what the user has touched: node forms.mjs URL SEED
import assert from "node:assert/strict";
import { apiOf, inspect, partsOf, turn, withConsole } from "./browser.mjs";

const [url, seed] = process.argv.slice(2);
const { read, write } = apiOf(url);
const GROUPS = 40;

let state = Number(seed);
function oneOf(...values) {
  state = (state * 48271) % 2147483647;
  return values[state % values.length];
}

/** Returns the routes of a name, with any columns that a group may have. */
function randomGroup(pattern) {
  const pick = oneOf("all", "first", "any", "any", "any");
  const balance = pick === "any" ? oneOf(undefined, "least-busy", "round-robin", "weighted", "weighted", "hash") : undefined;
  return Array.from({ length: oneOf(1, 2, 3, 3, 7) }, (_, i) => ({
    pattern,
    address: `route:to/${i}${oneOf("", "", " ")}`,
    pick,
    balance,
    "hash-key": balance === "hash" ? "tenant" : undefined,
    weight: oneOf(undefined, 1, 1, 3, 50, 99999, 1048576),
    order: pick === "first" ? oneOf(0, 0, i) : undefined,
    timeout: oneOf(undefined, "1500ms"),
    retry: oneOf(undefined, 0, 2),
    note: oneOf(undefined, " two\nlines "),
    ...(i > 0 && oneOf({}, {}, {}, {}, { optional: true, pick: "all", balance: undefined, "hash-key": undefined })),
  }));
}

const shares = (pattern, balance, ...weights) =>
  write(
    "POST",
    "routes",
    weights.map((weight, i) => ({ pattern, address: `route:${"abc"[i]}`, pick: "any", balance, weight })),
  );
const columnsOf = async (pattern) =>
  (await read(`routes?pattern=${pattern}`)).map((r) => [r.address, r.balance, r.weight].join(" ").trim());

await withConsole(url, async (page) => {
  const { button, field, dialog, sees, apply } = partsOf(page);
  async function open(name) {
    await page.goto(`${url}/#/address?name=${name}`);
    await page.getByRole("heading", { name, level: 1, exact: true }).waitFor();
    await button("Edit").click();
  }
  async function edit(name, change) {
    await open(name);
    await change();
    await button("Preview").click();
    await apply();
  }

  await shares("canary", "weighted", 95, 5);
  await edit("canary", async () => {
    await field("Destination 1").fill("");
    await button("Preview").click();
    await sees("Destination 1 is blank");
    await field("Destination 1").pressSequentially(" route:new ");
  });
  assert.deepEqual(await columnsOf("canary"), ["route:new weighted 95", "route:b weighted 5"]);

  await shares("pool", undefined, undefined, undefined, undefined);
  await edit("pool", () => button("Remove destination 2").click());
  await edit("pool", () => field("New destination").fill("route:d"));
  assert.deepEqual(await columnsOf("pool"), ["route:a", "route:c", "route:d"]);

  await shares("tiny", "weighted", 99999, 1, 7);
  await edit("tiny", async () => {
    assert.equal(await field("Share of destination 2").inputValue(), "0.001");
    await inspect(page, "shares");
    await button("Remove destination 3").click();
  });
  assert.deepEqual(await columnsOf("tiny"), ["route:a weighted 99999", "route:b weighted 1"]);

  // A new destination takes its share from the largest, and one that replaces another leaves the rest alone.
  await shares("small-first", "weighted", 5, 95);
  await edit("small-first", () => field("New destination").fill("route:c"));
  assert.deepEqual(await columnsOf("small-first"), ["route:a weighted 5", "route:b weighted 90", "route:c weighted 5"]);
  for (const [a, b, c] of [
    [50, 30, 20],
    [30, 25, 45],
  ]) {
    await shares(`replaced/${a}`, "weighted", a, b, c);
    await edit(`replaced/${a}`, async () => {
      await button("Remove destination 3").click();
      await field("New destination").fill("route:d");
      await field("Share of destination 3").clear();
      await field("Share of destination 3").pressSequentially(String(c));
    });
    assert.deepEqual(await columnsOf(`replaced/${a}`), [`route:a weighted ${a}`, `route:b weighted ${b}`, `route:d weighted ${c}`]);
  }

  // A typed share stays, and no share goes to 0 while the sum leaves room for it.
  const shown = () => Promise.all([1, 2, 3].map((i) => field(`Share of destination ${i}`).inputValue()));
  await open("replaced/50");
  await field("Share of destination 3").fill("80");
  assert.deepEqual(await shown(), ["12.5", "7.5", "80"]);
  await field("Share of destination 3").fill("10");
  await field("Share of destination 1").fill("20");
  assert.deepEqual(await shown(), ["20", "70", "10"]);
  await inspect(page, "typed-shares");
  await button("Cancel").click();

  // The focus follows a destination to the first place.
  await open("pool");
  await page.getByRole("radio", { name: "The first that is up" }).click();
  await button("Move up destination 3").press("Enter");
  await page.locator('[aria-label="Move up destination 2"]:focus').press("Enter");
  assert.equal(await page.locator('[aria-label="Destination 1"]:focus').inputValue(), "route:d");
  await button("Cancel").click();
  await turn("touched");

  for (let i = 0; i < GROUPS; i++) {
    const routes = randomGroup(`group/${i}`);
    await write("POST", "routes", routes);
    await open(`group/${i}`);
    await button("Preview").click();
    await dialog.locator("details, [role=alert]").first().waitFor();
    assert.match(await dialog.innerText(), /No route differs/, `seed ${seed}: ${JSON.stringify(routes)}`);
    await button("Back").click();
    await button("Cancel").click();
    if (i % 10 === 9) await turn("ten untouched");
  }
});
