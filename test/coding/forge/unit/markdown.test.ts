/** How agents' text is quoted. gitea-api.slow.test.ts checks the same with Gitea's own parser. */
import * as fc from "fast-check";
import { fromMarkdown } from "mdast-util-from-markdown";
import { gfmFromMarkdown } from "mdast-util-gfm";
import { gfm } from "micromark-extension-gfm";
import { expect, test } from "vitest";
import { commentText } from "../../../../coding/manager/forge/issues.ts";
import { quote, quotePart } from "../../../../coding/manager/forge/markdown.ts";
import { closedIssues } from "../../../../coding/contract/forge-text.ts";
import { untrustedText } from "../../support/untrusted-text.ts";

const parse = (text: string) => fromMarkdown(text, { extensions: [gfm()], mdastExtensions: [gfmFromMarkdown()] });
const nodesOf = (node) => [node, ...(node.children ?? []).flatMap(nodesOf)];

function expectHarmless(markdown: string): void {
  const nodes = nodesOf(parse(markdown));
  expect(nodes.filter(({ type }) => /html|image|definition|reference/i.test(type))).toEqual([]);
  const prose = nodes.flatMap(({ type, children = [] }) => (type === "link" ? [] : children));
  expect(prose.filter(({ type, value }) => type === "text" && /(?<![a-z0-9])@\w|\[\[/i.test(value))).toEqual([]);
  expect([closedIssues(markdown), markdown.includes("<!-- cotal:")]).toEqual([[], false]);
}

test("no text becomes HTML, an image, a mention or a closing phrase, or leaves its quotation", async () => {
  const property = fc.property(untrustedText, untrustedText, (title, text) => {
    const markdown = commentText({
      body: "Start",
      quotes: [{ title: `T${title}`, text: `${text}.` }, { text: "End" }],
    });
    expectHarmless(markdown);
    expect(parse(markdown).children.map(({ type }) => type)).toEqual([
      "paragraph",
      "paragraph",
      "blockquote",
      "blockquote",
    ]);
  });
  await fc.assert(property, {
    seed: 1,
    numRuns: 150,
    examples: [
      ["a@example.com@victim", "@victim[[a.png]]"],
      [" @a[[b`@victim`", ""],
    ],
  });
});

test("fenced code keeps every character", async () => {
  const code = untrustedText.filter((text) => closedIssues(text).length === 0 && !text.includes("\r"));
  const property = fc.property(code, (text) => {
    const fence = "`".repeat(100);
    const [block] = parse(quotePart(`${fence}js\na${text}z\n${fence}`)).children[0].children;
    expect(block).toMatchObject({ type: "code", lang: "js", value: `a${text}z` });
  });
  await fc.assert(property, { seed: 1, numRuns: 100 });
});

test.each([
  ["code", `\`\`\`\n${"@victim <img src=x>\n".repeat(800)}\`\`\``],
  ["characters that need an escape", "[".repeat(16_000)],
  ["emphasis", "*a **b ".repeat(2000)],
  ["quotations", `${">".repeat(16_000)} @victim`],
])("a long text of %s is shortened, and stays harmless", (_title, text) => {
  const markdown = quote([{ text }], 4000);
  expect([markdown.length <= 4000, markdown.includes("characters omitted")]).toEqual([true, true]);
  expectHarmless(markdown);
});

test("a secret is redacted although its underscore would be escaped", () => {
  const secret = "aB3dE6gH9".repeat(4);
  expect(quotePart(`Use ghp_${secret} there`)).not.toContain(secret);
});
