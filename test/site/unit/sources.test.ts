import { describe, expect, test } from "vitest";
import { memoryTree } from "../../../scripts/check/tree.ts";
import { brokenLinks } from "../../../scripts/site/links.ts";
import { sidebarOf } from "../../../scripts/site/sidebar.ts";
import { sourcesOf } from "../../../scripts/site/sources.ts";

const sourcesWith = (page: string, others: Record<string, string> = {}) =>
  sourcesOf(memoryTree({ "docs/README.md": "# Manual", "docs/start/page.md": page, ...others }));

describe("the site's sources", () => {
  test("include the files outside docs that a page links to, and those that they link to", () => {
    const { texts, problems } = sourcesWith("[design](../../shared/a/README.md#why)", {
      "shared/a/README.md": "[back](../../docs/start/page.md) [../../.env.example](../../.env.example)",
      "shared/unlinked/README.md": "# Unlinked",
      ".env.example": "A=```",
    });
    expect(problems).toEqual([]);
    expect(Object.fromEntries(texts)).toEqual({
      "index.md": "# Manual",
      "start/page.md": "[design](/repository/shared/a/index.md#why)",
      "repository/shared/a/index.md": "[back](/start/page.md) [../../.env.example](/repository/dot.env.example.md)",
      "repository/dot.env.example.md": expect.stringContaining("````text\nA=```\n````"),
      "sidebar.json": "[]",
    });
  });

  test("list a linked directory, and serve images and the manual's JSON unchanged", () => {
    const { texts, copies } = sourcesWith("[![a](../a.png)](../schema/)", {
      "docs/a.png": "",
      "docs/schema/b.json": "{}",
    });
    expect(texts.get("start/page.md")).toBe("[![a](/a.png)](/schema/index.md)");
    expect(texts.get("schema/index.md")).toContain("- [`b.json`](/schema/b.json)");
    expect([...copies.keys()]).toEqual(["public/a.png", "public/schema/b.json"]);
  });

  test("lose comments, and keep code and other sites' links", () => {
    const kept = "\n```sh\n<!-- a --> [a](b.md)\n```\n\n`[a](b.md)` [c](https://example.com/c.md) [d](#d)";
    expect(sourcesWith(`<!-- not run: slow -->${kept}`).texts.get("start/page.md")).toBe(kept);
  });

  test("report a link to a missing file", () => {
    expect(sourcesWith("[a](gone.md)").problems).toEqual(["docs/start/page.md: broken link to gone.md"]);
  });
});

test("the navigation has the index's sections, its groups, and the first link of each list item", () => {
  const index = [
    "# Manual\n- [Before](/x.md)",
    "## Start\n- [Use `<a>`](/a.md), and [more](/x.md)",
    "### Group\n- [B](/b.md)",
    "## No pages\nSee [this](/x.md).",
  ].join("\n\n");
  const group = { text: "Group", items: [{ text: "B", link: "/b.md" }] };
  expect(sidebarOf(index)).toEqual([
    { text: "Start", collapsed: true, items: [{ text: "Use &lt;a>", link: "/a.md" }, group] },
  ]);
});

test("the built site's missing files and anchors are reported", () => {
  const site = memoryTree({
    "index.html": '<h2 id="top"></h2><a href="/a/b.html#gone"></a><img alt="" src="gone.png"><a href="a/b.html"></a>',
    "a/b.html": '<a class="c" href="../#top"></a><a href="https://example.com/"></a><code>&lt;a href="x"></code>',
  });
  expect(brokenLinks(site)).toEqual([
    "index.html: broken link to /a/b.html#gone",
    "index.html: broken link to gone.png",
  ]);
});
