/** The evidence says which changed lines ran. The slow and long files have other runners and languages. */
import { expect, test } from "vitest";
import { measure, text } from "../support/lines.ts";

test("a branch that no test takes is named beside a real fix, and a change of which nothing ran is not confirmed", async () => {
  const add = (...body: string[]) => ({ "add.js": text("exports.add = (a, b) => {", ...body, "};") });
  const broken = ["  if (a < 0) {", "    // Negative numbers.", "    return missing(a);", "  }"];
  const files = {
    ...add("  return a - b;"),
    "test.js": 'require("assert").equal(require("./add.js").add(1, 2), 3);\n',
  };

  const { shown, lines, edit, check } = await measure("node test.js", files, add(...broken, "  return a + b;"));
  expect(lines).toEqual({
    total: 3,
    ran: 2,
    notRun: [{ path: "add.js", ranges: [{ first: 4, last: 4 }] }],
    notMeasured: [],
    moreNotMeasured: 0,
  });
  expect(shown.slice(0, 2)).toEqual([
    expect.stringMatching(/^Tests: passed /),
    "  2 of 3 changed lines ran. Not run: add.js:4",
  ]);

  edit({
    "add.js": `${add("  return a - b;")["add.js"]}function unused() {\n  return missing();\n}\n`,
    "test.js": 'require("./add.js").add(1, 2);\n',
  });
  expect((await check()).evidence?.tests?.after).toMatchObject({
    status: "unconfirmed",
    reason: "none of the changed lines ran",
    lines: { total: 1, ran: 0 },
  });
});

test("a Vue component that cannot be parsed is not measured, although a test loads it", async () => {
  const files = {
    "add.js": "exports.add = (a, b) => a - b;\n",
    "Broken.vue": "<template><p /></template>\n",
    "test.js": text(
      'require.extensions[".vue"] = (module, path) => module._compile("exports.isLoaded = true;", path);',
      'require("assert").ok(require("./Broken.vue").isLoaded);',
      'require("assert").equal(require("./add.js").add(1, 2), 3);',
    ),
  };
  const changed = { "add.js": "exports.add = (a, b) => a + b;\n", "Broken.vue": "<template>{{ a </template>\n" };
  const { lines } = await measure("node test.js", files, changed);
  expect(lines).toMatchObject({ total: 1, ran: 1, notMeasured: [{ path: "Broken.vue" }] });
});
