/** Calls of built-ins that do work in proportion to `n`, which is the length of a text or of a value's JSON. */
const TEXT = '"lorem ipsum, 42 ".repeat(n / 16)';
const NUMBERS = "range(n / 16).reverse()";
const WORDS = "range(n / 16).map(String)";
const JSON_TEXT = `"[" + '{"id":1,"tags":["a","b"],"x":0},'.repeat(n / 32 - 1) + "0]"`;
const ROWS = `JSON.parse(${JSON_TEXT})`;
const RECORD = 'Object.fromEntries(range(n / 32).map((i) => ["field" + i, i]))';

const CALLS: [value: string, calls: string[]][] = [
  [
    TEXT,
    [
      "/(\\w+)@(\\w+)/.test(v)",
      "v.search(/lorem\\d/)",
      "/^[^!]*$/.exec(v)",
      "v.match(/\\d+/g)",
      "[...v.matchAll(/\\w+!/g)]",
      "v.split(/,\\s/)",
      "v.replace(/(\\d+)/g, '$1')",
      "v.replaceAll(' ', '_')",
      "v.split(' ')",
    ],
  ],
  [
    NUMBERS,
    [
      "v.toSorted()",
      "sort(v)",
      "unique(v)",
      "v.map(String)",
      "v.join()",
      "String([v])",
      "[v, v].flat()",
      "sum(v)",
      "Array.from(v)",
    ],
  ],
  [WORDS, ["v.sort()", "new Set(v).size"]],
  [`new Set(${WORDS})`, ["v.isSubsetOf(v)", "[...v]"]],
  [JSON_TEXT, ["JSON.parse(v)"]],
  [ROWS, ["JSON.stringify(v)", "structuredClone(v)", "log(v)", "unique([v])", "await parallel({ a: () => v })"]],
  [RECORD, ["({ ...v })", "Object.entries(v)", "Object.assign({}, v)"]],
];

/** Each program logs `start` just before its call. */
export const largePrograms = (n: number): (readonly [call: string, source: string])[] =>
  CALLS.flatMap(([value, calls]) =>
    calls.map((call) => [call, `const n = ${n}, v = ${value}; log("start"); const result = ${call};`] as const),
  );
