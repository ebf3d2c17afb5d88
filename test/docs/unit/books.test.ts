/** The shape of the manual. See "Documentation" in CONTRIBUTING.md. */
import { globSync } from "node:fs";
import { expect, test } from "vitest";
import { ROOT, readPage } from "../pages.ts";
import manifest from "../../../package.json" with { type: "json" };

const MAX_WORDS = 70_000;
const BOOKS = globSync("docs/{start,teams,coding,services,operate}/*.md", { cwd: ROOT });

test("the five books stay short enough to read", () => {
  const words = BOOKS.flatMap((page) => readPage(page).match(/\S+/g) ?? []);
  expect(words.length).toBeGreaterThan(0);
  expect(words.length).toBeLessThanOrEqual(MAX_WORDS);
});

test("the index lists every page", () => {
  const index = readPage("docs/README.md");
  const pages = globSync("*/*.md", { cwd: `${ROOT}/docs` });
  expect(pages).toContain("start/tutorial.md");
  expect(pages.filter((page) => !index.includes(`](${page})`))).toEqual([]);
});

test("of the books' pages, only the one on upgrading names an earlier release", () => {
  const releases = globSync("*.md", { cwd: `${ROOT}/docs/releases` }).map((page) => page.replace(".md", ""));
  const isEarlier = (release: string) => release.localeCompare(manifest.version, "en", { numeric: true }) < 0;
  const earlier = ["0.1.0", ...releases.filter(isEarlier)];
  const namesOne = (page: string) =>
    (readPage(page).match(/\d+(?:\.\d+)+/g) ?? []).some((version) => earlier.includes(version));
  expect(namesOne("docs/releases/0.8.0.md")).toBe(true);
  expect(BOOKS.filter((page) => page !== "docs/operate/upgrade.md" && namesOne(page))).toEqual([]);
});
