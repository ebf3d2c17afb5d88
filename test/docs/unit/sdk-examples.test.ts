/** The doc comment of every exported function has an example, or links to a section of the manual that has one. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { exportsOf } from "../../../scripts/generate/declarations.ts";
import { anchorOf } from "../pages.ts";

const ROOT = join(import.meta.dirname, "..", "..", "..");
const read = (file) => readFileSync(join(ROOT, file), "utf8");

/** Returns the code of a comment's `@example`, or of the section that its `@see` names. The package ships `docs/`. */
function exampleOf(comment) {
  const [, page, anchor] = /@see (docs\/\S+)#(\S+)/.exec(comment) ?? [];
  if (page === undefined) return comment.split("@example")[1] ?? "";
  const section = read(page)
    .split(/^##+ /m)
    .find((text) => anchorOf(text.split("\n")[0]) === anchor);
  return section?.match(/^```js\n[^]*?^```/gm)?.join("\n") ?? "";
}

const calls = (name, comment) => new RegExp(`\\b${name}\\(|\\(${name}\\)`).test(exampleOf(comment));

test.each(globSync("exports/source/*.ts", { cwd: ROOT }))("every function of %s has an example", async (entry) => {
  const values = await import(join(ROOT, entry));
  const functions = exportsOf(entry).filter(
    ([name]) => typeof values[name] === "function" && !(values[name].prototype instanceof Error),
  );
  expect(functions).not.toEqual([]);
  expect(functions.filter(([name, { comments }]) => !calls(name, comments.join("\n"))).map(([name]) => name)).toEqual(
    [],
  );
});

test("a comment does not count unless its example exists and calls the function", () => {
  expect(calls("connect", "@see docs/teams/sdk.md#receive-and-reply")).toBe(true);
  expect(calls("runsOf", "@see docs/teams/sdk.md#receive-and-reply")).toBe(false);
  expect(calls("connect", "@see docs/teams/sdk.md#no-such-section")).toBe(false);
  expect(calls("connect", "Call connect() first.")).toBe(false);
  expect(() => calls("connect", "@see docs/guides/none.md#start")).toThrow("ENOENT");
});
