/** The workflow language has the steps of this feature only when it is given their table. */
import { expect, test } from "vitest";
import { check, compile } from "../../../shared/application/language.ts";
import { checkWith, dryRun } from "../../../shared/workflows/language/index.ts";
import { OWN_STEPS } from "../../../shared/workflows/language/library/step-table.ts";

const codesOf = (diagnostics) => diagnostics.map(({ code }) => code);

test.each([
  [`await cotal.exec("test", { name: "test" });`, "L2001"],
  [`await cotal.diff("fix", { name: "diff" });`, "L2001"],
  [`await cotal.land(cotal.input, { name: "land" });`, "L2001"],
  [`await checkpoint("land", "Land it?", { change: cotal.input });`, "L3011"],
  [`await checkpoint("land", "Land it?", { review: cotal.input });`, "L3011"],
])("%s is valid only with the added steps", (source, code) => {
  expect(check(source)).toEqual([]);
  expect(codesOf(checkWith(OWN_STEPS, source))).toEqual([code]);
});

test("the members of cotal keep the order that released programs saw", async () => {
  const { result } = await dryRun(compile(`cotal.output(Object.keys(cotal).join(" "));`));
  expect(result.output).toBe(
    "input call post despawn exec diff land child signal receive defer continueAsNew output request",
  );
});

test("a simulated child run has the added steps", async () => {
  const child = `cotal.output((await cotal.exec("test", { name: "test" })).ok);`;
  const parent = `cotal.output(await cotal.child(null, { name: "child", source: ${JSON.stringify(child)} }));`;
  const { result } = await dryRun(compile(parent), { defaults: true });
  expect(result).toEqual({ state: "completed", output: true });
});
