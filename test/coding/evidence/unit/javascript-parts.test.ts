import { expect, test } from "vitest";
import { divideFile } from "../../../../coding/manager/evidence/lines/javascript/parts.ts";

/** Takes every line for changed. */
function executableLines(path: string, source: string) {
  const all = source.split("\n").map((_, index) => index + 1);
  const file = divideFile(path, source, all);
  const lines = file && [...file.parts.flatMap((part) => part.lines), ...file.templateLines];
  return lines && [...new Set(lines)].toSorted((a, b) => a - b);
}

test.for([
  ["comments and brackets", "a.js", "// Note.\nf(\n  // Why.\n  1,\n);\n/*\nf();\n*/", [2, 4]],
  ["imports and definitions", "a.js", 'import a from "a";\nexport const f = () => {\n  a();\n};\nclass B {}', [3]],
  ["types", "a.ts", "type A = 1;\ndeclare const b: A;\nconst c: {\n  d: A;\n} = f<\n  A\n>();\nlet e: A;", [3, 5]],
  ["a decorator's class", "a.ts", "@Injectable()\nexport class A {\n  b = f();\n  c(@Arg() d: string) {}\n}", [3]],
  ["JSX", "a.jsx", "const A = () => (\n  <p>\n    {f()}\n  </p>\n);", [2, 3, 4]],
  ["a script for CommonJS", "a.js", '#!/usr/bin/env node\r\n"use strict";\r\nwith (a) f();\r\nreturn;', [3, 4]],
  [
    "a component's template",
    "a.vue",
    '<template>\n<p\nid="a"\n@click="b > c"\n>\nd\n{{ e < f }}\n<!-- <g/> -->\n</p>\n</template>',
    [2, 4, 7],
  ],
  [
    "a component's scripts",
    "a.vue",
    '<script>f("</p>")</script>\n<style>\na > b {}\n</style>\n<script setup lang="ts">\nlet a: A;\ng<A>();\n</script>',
    [1, 7],
  ],
] as const)("counts only the executable lines of %s", ([, path, source, expected]) => {
  expect(executableLines(path, source)).toEqual(expected);
});

test.for([
  ["is not valid", "f(;"],
  ["has a line break that Git does not count", "f();\rg();"],
  ["is nested too deeply", `${"(".repeat(50_000)}1${")".repeat(50_000)}`],
] as const)("a file that %s has no result", ([, source]) => {
  expect(executableLines("a.ts", source)).toBeUndefined();
});
