/** Long tests take commands from the manual. Without this test, a change of a page would break them hours later. */
import { globSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { blockWith, documentedCommand } from "../../support/programs/documented.ts";

const FINDERS = { blockWith, documentedCommand };
const LITERAL_CALL = /\b(blockWith|documentedCommand)\(\s*"([^"]+)",\s*("(?:[^"\\]|\\.)*"),?\s*\)/g;

const calls = globSync("test/**/*.ts", { exclude: ["**/node_modules/**"] }).flatMap((file) =>
  [...readFileSync(file, "utf8").matchAll(LITERAL_CALL)].map(([, finder, page, literal]) => ({
    file,
    find: () => FINDERS[finder](page, JSON.parse(literal)),
  })),
);

test("every command that a test takes from the manual is on its page", () => {
  expect(calls.length).toBeGreaterThan(0);
  for (const { file, find } of calls) expect.soft(find, file).not.toThrow();
});
