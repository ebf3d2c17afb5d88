/** Derives malformed inputs from valid ones. */
import { parseJson } from "../../shared/core/contract/json.ts";
import type { SeededRandom } from "../support/random/seeded.ts";

const MAX_BYTES = 128 * 1024;

const FRAGMENTS = [
  ..." \t\n\r\0.,:;=*>-_/\\\"'`#%&@!?|()[]{}0a".split(""),
  ..."\r\n \ufeff \u2028 😀 é %ff %00 \\ud800 __proto__ constructor toString -1 1e999 9007199254740993 null".split(" "),
  ..."--- &a *a <<: !!set !!binary ${ /* => (?= {1000} \\p{L}".split(" "),
  "- ",
  ": ",
];

/** As text, because `JSON.stringify` cannot produce some of them. */
const JSON_VALUES = [
  ...'null true 0 -1 0.5 1e999 9007199254740993 "" "#" "\\ud800" "__proto__" "constructor" [] [null] {}'.split(" "),
  '{"toString":null,"valueOf":null}',
  '{"__proto__":{"polluted":true}}',
  `${"[".repeat(10_000)}${"]".repeat(10_000)}`,
  `"${"a".repeat(20_000)}"`,
];

export function mutate(seeds: readonly Buffer[], random: SeededRandom): Buffer {
  let input = random.pick(seeds);
  const document = parseJson(input);
  if (document !== undefined && random.chance(0.7)) return replaceJsonValue(document, random);
  do input = editBytes(input, random.pick(seeds), random).subarray(0, MAX_BYTES);
  while (random.chance(0.4));
  return input;
}

function editBytes(input: Buffer, other: Buffer, random: SeededRandom): Buffer {
  const start = random.chance(0.1) ? 0 : random.int(0, input.length);
  const from = random.int(0, other.length);
  const piece = random.pick([
    Buffer.of(),
    Buffer.of(random.int(0, 255)),
    Buffer.from(random.pick(FRAGMENTS)),
    Buffer.from(random.pick(FRAGMENTS)),
    input.subarray(start, start + random.int(1, 3)),
    other.subarray(from, from + random.int(1, 40)),
  ]);
  // Long runs expose deep recursion and quadratic scans.
  const isRepeated = piece.length > 0 && random.chance(0.04);
  const inserted = isRepeated ? Buffer.alloc(random.pick([240, 6000, 60_000, 120_000]), piece) : piece;
  const removed = random.pick([0, 0, piece.length, piece.length, random.int(1, 12), input.length]);
  return Buffer.concat([input.subarray(0, start), inserted, input.subarray(start + removed)]);
}

/** Keeps the syntax valid, so that the input reaches the checks after `JSON.parse`. */
function replaceJsonValue(document: unknown, random: SeededRandom): Buffer {
  const values: unknown[] = [];
  JSON.stringify(document, (_, value: unknown) => values[values.push(value) - 1]);
  let index = random.int(0, values.length - 1);
  const old = Buffer.from(typeof values[index] === "string" ? String(values[index]) : "");
  const replacement = random.chance(0.5)
    ? random.pick(JSON_VALUES)
    : JSON.stringify(random.pick([editBytes(old, old, random).toString(), random.pick(values)]));
  const marker = index > 0 && random.chance(0.1) ? undefined : "<replaced>";
  const text = JSON.stringify(document, (_, value: unknown) => (index-- === 0 ? marker : value));
  return Buffer.from(text.replace('"<replaced>"', () => replacement));
}
