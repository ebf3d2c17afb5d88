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

test("only a page for contributors may link to the source, which is not in the package", () => {
  const link = "[x](../../shared/pools/README.md)";
  const tree = memoryTree({ "shared/pools/README.md": "", "docs/guides/a.md": link, "docs/development/a.md": link });
  expect(checkLinks(tree).problems).toEqual(["docs/guides/a.md: shared/pools/README.md is not in the package"]);
});
