/** People search docs/start/troubleshooting.md for the text of an error, so its `text` blocks must quote the source. */
import { globSync } from "node:fs";
import { expect, test } from "vitest";
import { ROOT, blocksOf, readPage } from "../pages.ts";

const SOURCE_FILES = ["{cli,coding,launcher,services,shared}/**/*.{js,ts}", "scripts/{prepare.js,build/*.ts}"];
/** A message is often joined from several strings: at a value, which the page shows as `…`, or after a colon. */
const JOINT = /…|: /;
/** Matches a whole line such as ` * Returns the path.` or `// Retry once.` */
const COMMENT_LINE = /^ *(?:\/\/|\/?\*).*$/gm;

const source = globSync(SOURCE_FILES, { cwd: ROOT }).map(readPage).join("\n").replaceAll(COMMENT_LINE, "");
const missingParts = (message: string): string[] =>
  message.split(JOINT).filter((part) => !source.includes(part.trim()));

test("each message that the troubleshooting page quotes is in the source", () => {
  const blocks = blocksOf(readPage("docs/start/troubleshooting.md")).filter(({ language }) => language === "text");
  const messages = blocks.flatMap(({ text }) => text.split("\n"));
  expect(messages).toContain("port … is taken by another program");
  expect(messages.flatMap(missingParts)).toEqual([]);
});

test("a message that has been reworded is noticed", () => {
  expect(missingParts("port … is held by another program")).toEqual([" is held by another program"]);
});
