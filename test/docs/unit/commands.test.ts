/** Every shell block of the manual is run by a test, or is marked as not run. See "Documentation" in CONTRIBUTING.md. */
import { globSync } from "node:fs";
import { expect, test } from "vitest";
import {
  GUIDES,
  PAGES_BY_SPACE,
  ROOT,
  TUTORIALS,
  blocksOf,
  indentedBlocksOf,
  programNameOf,
  readPage,
} from "../pages.ts";

const PAGES = globSync(["README.md", "docs/**/*.md"], { cwd: ROOT });
const BLOCKS = PAGES.flatMap((page) => blocksOf(readPage(page)).map((block) => ({ page, ...block })));

test("marks and indented blocks are recognised", () => {
  const page = "Text\n\n    ls\n\n<!-- not run: slow -->\n```sh\na\n\n    b\n```\n\n```sh\nc\n```\n";
  expect(blocksOf(page).map(({ mark }) => mark)).toEqual(["not run: slow", undefined]);
  expect(indentedBlocksOf(page)).toEqual(["    ls"]);
});

test("code blocks are fenced, and shell blocks have the language sh", () => {
  const indented = PAGES.flatMap((page) => indentedBlocksOf(readPage(page)).map((line) => `${page}: ${line}`));
  expect(indented).toEqual([]);
  expect(BLOCKS.filter(({ language }) => ["", "bash", "shell", "console"].includes(language))).toEqual([]);
});

test("a shell block that the manual's test does not run has a `not run: REASON` or `run by FILE` comment", () => {
  const run = [...PAGES_BY_SPACE.flat(), ...TUTORIALS];
  const unmarked = BLOCKS.filter(({ language, mark }) => language === "sh" && mark === undefined);
  expect(unmarked.filter(({ page }) => !run.includes(page))).toEqual([]);
});

test("a JavaScript block that the manual's test runs has its file name in the first line", () => {
  const run = PAGES_BY_SPACE.flat();
  const programs = BLOCKS.filter(({ page, language, mark }) => run.includes(page) && language === "js" && !mark);
  expect(programs).not.toEqual([]);
  expect(programs.filter(({ text }) => programNameOf(text) === undefined)).toEqual([]);
});

test("the file that a `run by` comment names reads that page", () => {
  const wrong = BLOCKS.filter(
    ({ page, mark }) => mark?.startsWith("run by ") && !readPage(mark.slice(7)).includes(page.replace("docs/", "")),
  );
  expect(wrong).toEqual([]);
});

test("each guide has an example that is run in its first 30 lines", () => {
  const late = GUIDES.filter((page) => {
    const text = readPage(page);
    const first = blocksOf(text).find(
      ({ language, mark }) => ["sh", "js"].includes(language) && !mark?.startsWith("not run"),
    );
    return first === undefined || text.slice(0, text.indexOf(first.text)).split("\n").length > 30;
  });
  expect(late).toEqual([]);
});

test("no two pages assign the same endpoint name, so that they work in one space in any order", () => {
  /** Matches `com.example.math` in `cotal endpoint assign com.example.math`. */
  const assignedName = /(?<=cotal endpoint assign )\S+/g;
  const names = PAGES_BY_SPACE.flat().flatMap((page) => [...new Set(readPage(page).match(assignedName))]);
  expect(names).toContain("com.example.deploy");
  expect(names).toEqual([...new Set(names)]);
});
