import { expect, test } from "vitest";
import { checkLinks } from "../../../scripts/check/links.ts";
import { memoryTree } from "../../../scripts/check/tree.ts";

const problemsOf = (text: string, file = "docs/guides/a.md") =>
  checkLinks(memoryTree({ "docs/b.md": "## Run `cotal up`\n```sh\n# comment\n```", [file]: text })).problems;

test.each([
  "[x](../b.md)",
  "[x](../b.md#run-cotal-up)",
  "[x](../guides)",
  "# Top\n[x](#top)",
  "[x](https://example.com/missing.md)",
  "`handlers[name](args)`",
  "```js\nhandlers[name](args)\n```",
])("accepts %j", (text) => {
  expect(problemsOf(text)).toEqual([]);
});

test.each([
  ["b.md", "docs/guides/b.md"],
  ["../guide", "docs/guide"],
  ["../b.md#comment", "docs/b.md#comment"],
  ["#top", "docs/guides/a.md#top"],
])("reports the broken link %s", (link, target) => {
  expect(problemsOf(`[\`x\`](${link})`)).toEqual([`docs/guides/a.md: broken link to ${target}`]);
});

test("reports a missing page that source code mentions", () => {
  expect(problemsOf("// See docs/b.md and docs/c.md.", "cli/a.ts")).toEqual(["cli/a.ts: broken link to docs/c.md"]);
});

test("a page in the package may link only to files that the package has", () => {
  const links = "[a](../shared/pools/README.md) [b](../shared/pools/rows.ts) [c](../README.md) [d](../deploy)";
  const tree = memoryTree({
    "package.json": JSON.stringify({ files: ["docs", "shared/**/README.md"] }),
    "README.md": "",
    "shared/pools/README.md": "",
    "shared/pools/rows.ts": "",
    "docs/a.md": links,
    "deploy/a.md": links,
  });
  expect(checkLinks(tree).problems).toEqual([
    'docs/a.md: shared/pools/rows.ts is not in the package; add it to "files" in package.json',
    'docs/a.md: deploy is not in the package; add it to "files" in package.json',
  ]);
});
