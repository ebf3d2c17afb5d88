import { expect, test } from "vitest";
import { divideFile } from "../../../../coding/manager/evidence/lines/javascript/parts.ts";

/** Takes every line for changed. */
function divide(source: string) {
  const all = source.split("\n").map((_, index) => index + 1);
  return divideFile("a.vue", source, all);
}

const scriptLinesOf = (source: string) => divide(source)?.parts.flatMap(({ lines }) => lines);

/** The markup starts on line 2. */
const component = (markup: string): string => `<template>\n${markup}\n</template>\n<script>f()</script>`;

test.for([
  ["a comparison without spaces", "<p>\n{{ a<b ? 1 : 2 }}\n</p>", [2, 3]],
  ["a type argument", "{{ f<A>(b) }}\ntext", [2]],
  ["an end tag in a string", "{{ '</template>' }}\n<p />", [2, 3]],
  ["a comment's start in a string", "{{ '<!--' }}\n{{ a }}\n{{ '-->' }}", [2, 3, 4]],
  ["braces in a plain attribute", '<p\ntitle="{{"\n>\ntext\n</p>', [2]],
  ["braces in a comment", "<!-- {{ -->\ntext\n<p />", [4]],
  ["v-pre", '<p v-pre>\n{{ a }}\n<b\n:c="d" />\n</p>', [2, 4]],
  ["a tag in a textarea", "<textarea>\n<b>\n{{ a }}\n</textarea>", [2, 4]],
  ["a name that is not ASCII", "<p>\n{{ 名前 }}\n</p>", [2, 3]],
  ["a branch without a word", "{{ a\n? '-'\n: '' }}", [2, 3, 4]],
  ["brackets on their own lines", '<p :a="{\nb: [\nc,\n],\n}" />', [2, 3, 4]],
  ["void elements and nested templates", '<br>\n<template #a="{ b }">\n<input>\n</template>', [2, 3, 4]],
  ["entities before line breaks", '<p a="&\n&amp\n">&\n&lt\n</p>\n{{ a }}', [2, 7]],
  ["directives without a value", '<p\nv-else\n:a\n@b=""\n/>', [2, 3, 4, 5]],
  ["the syntax of Vue 2", '<a-b\nslot-scope="c"\n:d.sync="e"\n@f.native="g">\n{{ h | i }}\n</a-b>', [2, 4, 5, 6]],
] as const)("finds the code in a template with %s", ([, markup, expected]) => {
  const source = component(markup);
  expect(divide(source)?.templateLines).toEqual(expected);
  expect(scriptLinesOf(source)).toEqual([source.split("\n").length]);
});

test("finds the expressions that have several lines", () => {
  const file = divide(component('<p title="a\nb" :c="d<e\n? 1 : 2">it\'s\n{{ f<g\n? "}" : 2 }} it\'s</p>'));
  expect(file?.multilineExpressions).toEqual([
    { first: 3, last: 4 },
    { first: 5, last: 6 },
  ]);
});

test("CRLF changes no line or column", () => {
  const source =
    '<script setup lang="ts" generic="T extends A<B>">f<T>();\ng();</script>\n<template>\n{{ a<b\n}}</template>';
  const positionsIn = (text: string) => {
    const file = divide(text);
    return { ...file, parts: file?.parts.map(({ lines, anchors }) => ({ lines, anchors })) };
  };
  expect(positionsIn(source)).toMatchObject({ templateLines: [4], parts: [{ lines: [1] }, { lines: [2] }] });
  expect(positionsIn(source.replaceAll("\n", "\r\n"))).toEqual(positionsIn(source));
});

test("styles and custom blocks are not read as markup", () => {
  const blocks = '<style>a::after { content: "<b>" }</style>\n<docs>\n<script>g(</script> <p>\n</docs>\n';
  expect(scriptLinesOf(`${blocks}<script>f()</script>`)).toEqual([5]);
});

test("the lines of a Pug template have nothing by which they could count as run", () => {
  const file = divide('<template lang="pug">\np(v-if="a<b") c\n\n  b {{ d }}\n</template>');
  expect(file).toMatchObject({ templateLines: [], parts: [{ lines: [2, 4], anchors: [] }] });
});

test("deep nesting does not overflow the stack", () => {
  expect(divide(component(`${"<a>".repeat(5000)}\n{{ b }}${"</a>".repeat(5000)}`))?.templateLines).toEqual([2, 3]);
});

test.for([
  ["an interpolation without an end", component("{{ a")],
  ["an element without an end", component("<p v-pre>")],
  ["a stray end tag", component("</p>")],
  ["a comment without an end", component("<!-- a")],
  ["a script without an end", "<script>f()"],
  ["an invalid script", "<script>f(</script>"],
  ["two templates", "<template><a /></template><template><b /></template>"],
  ["neither a template nor a script", "f();"],
  ["a directive that would take hours to parse", component(`<p v-for="a${" ".repeat(400_000)}b" />`)],
] as const)("a component with %s has no result, and does not affect the next one", ([, source]) => {
  expect(divide(source)).toBeUndefined();
  expect(divide(component("{{ a }}"))?.templateLines).toEqual([2]);
});
