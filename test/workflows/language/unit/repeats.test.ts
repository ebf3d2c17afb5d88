/** Which migrations would perform a finished step again. */
import { expect, test } from "vitest";
import { repeats } from "../../support/edited-programs.ts";

const call = (name: string, amount = 1, command = "charge"): string =>
  `cotal.call("bank", "${command}", { amount: ${amount} }, { name: "${name}" })`;
const post = (name: string): string => `cotal.post("news", "paid", { name: "${name}" })`;
const [PAY, ASK, NAP] = [`await ${call("pay")};`, 'await checkpoint("go", "Go?");', 'await sleep("1s");'];
const OLD = `${PAY} ${ASK}`;

test.each([
  ["a new name", `await ${call("bill")}; ${ASK}`, "/call:bill#0"],
  ["a new name and arguments", `await ${call("bill", 2)}; ${ASK}`, "/call:bill#0"],
  ["a new name after a new step", `${NAP} await ${call("bill")}; ${ASK}`, "/call:bill#0"],
  ["a new name after the open step", `${ASK} await ${call("bill")};`, "/call:bill#0"],
  ["a new scope", `await parallel({ a: () => ${call("pay")} }); ${ASK}`, "/parallel#0/b:a/call:pay#0"],
  ["a new name on another path", `if (!(await checkpoint("new", "?")).value.approved) { await ${call("bill")}; }`, "?"],
])("a finished call runs again with %s", async (_, to, as) => {
  expect(await repeats(OLD, to)).toEqual([`/call:pay#0 ${as}`]);
});

test("every renamed step is found, also one that follows the use of a reply", async () => {
  const program = (suffix: string): string =>
    `log((await ${call(`pay${suffix}`)}).receipt.id); await ${post(`tell${suffix}`)}; ${ASK}`;
  expect(await repeats(program(""), program("-2"))).toEqual([
    "/call:pay#0 /call:pay-2#0",
    "/post:tell#0 /post:tell-2#0",
  ]);
});

test("a renamed child run starts again, and a renamed clean-up that has not run does not", async () => {
  const program = (suffix: string): string =>
    `cotal.defer(() => ${call("undo")}, { name: "undo${suffix}" });
     await cotal.child(1, { name: "sub${suffix}", source: "" }); ${ASK}`;
  expect(await repeats(program(""), program("-2"))).toEqual(["/child:sub#0 /child:sub-2#0"]);
});

test("the steps of a renamed scope run again", async () => {
  const program = (name: string): string => `await fanOut(["a"], () => ${call("pay")}, { name: "${name}" }); ${ASK}`;
  expect(await repeats(program("all"), program("each"))).toEqual([
    "/fanOut:all#0/b:a/call:pay#0 /fanOut:each#0/b:a/call:pay#0",
  ]);
});

test.each([
  ["a step added at the end", OLD, `${OLD} await ${call("more")};`],
  ["a step added before it", OLD, `${NAP} ${OLD}`],
  ["a similar call added before it", OLD, `await ${call("deposit", 2)}; ${OLD}`],
  ["a renamed sleep before it", `${NAP} ${OLD}`, `await sleep("1s", { name: "nap" }); ${OLD}`],
  ["its removal", OLD, ASK],
  ["its removal before a similar call", `${OLD} await ${call("rest", 2)};`, `${ASK} await ${call("rest", 2)};`],
  ["its replacement by another command", OLD, `await ${call("check", 1, "balance")}; ${ASK}`],
  ["an endless loop in its place", OLD, `while (true) { ${NAP} }`],
])("a finished call does not run again after %s", async (_, from, to) => {
  expect(await repeats(from, to)).toEqual([]);
});
