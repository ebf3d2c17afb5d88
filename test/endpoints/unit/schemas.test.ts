/** The JSON Schema subset and limits that apply to contracts. */
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { artifactOf } from "../../../shared/endpoints/contract/schema/artifact.ts";
import {
  documentClosure,
  fetchSchemaClosure,
  schemaClosure,
} from "../../../shared/endpoints/contract/schema/closure.ts";
import { zodClosure, zodSchema } from "../../../shared/endpoints/contract/schema/zod-schema.ts";
import { named } from "../../support/named.ts";
import { failure, refusal } from "../../support/refusal.ts";

const KIB = 1024;
const parsed = (text: string): unknown => JSON.parse(text);

/** A schema whose canonical form has the given size in bytes. */
const ofSize = (size: number, seed = "") => {
  const empty = `{"description":"${seed}"}`.length;
  return { description: `${seed}${"x".repeat(size - empty)}` };
};

/** A document with the given nesting depth. */
const nested = (depth: number): object =>
  Array.from({ length: depth - 1 }).reduce<object>((inner) => ({ not: inner }), {});

function refusesSchema(schema: unknown, others: readonly unknown[] = []): string {
  const error = refusal(() => schemaClosure(schema, others));
  expect(error.code).toBe("contract-invalid");
  expect(error.next).toBeTruthy();
  return error.message;
}
const expectRefused = refusesSchema;

describe("limits", () => {
  test("PA.04: limits a document to 256 KiB", () => {
    expect(schemaClosure(ofSize(256 * KIB)).root.bytes).toBe(256 * KIB);
    expect(refusesSchema(ofSize(256 * KIB + 1))).toContain("262145 bytes");
    // Bytes count, not characters.
    expectRefused({ description: "é".repeat(128 * KIB) });
  });

  test("PA.04: limits a closure to 1 MiB", () => {
    const parts = (last: number) => [
      ofSize(256 * KIB, "a"),
      ofSize(256 * KIB, "b"),
      ofSize(256 * KIB, "c"),
      ofSize(last, "d"),
    ];
    const root = (of: readonly object[]) => ({ allOf: of.map((part) => ({ $ref: artifactOf(part).digest })) });
    const rootBytes = artifactOf(root(parts(1000))).bytes;
    const exact = parts(256 * KIB - rootBytes);
    const closure = schemaClosure(root(exact), exact);
    expect([...closure.members.values()].reduce((sum, { bytes }) => sum + bytes, 0)).toBe(1024 * KIB);
    const over = parts(256 * KIB - rootBytes + 1);
    expect(refusesSchema(root(over), over)).toContain("1048577 bytes");
  });

  test("PA.04: stops fetching an oversized closure", async () => {
    const parts = Array.from({ length: 40 }, (_, index) => artifactOf(ofSize(200 * KIB, `n${index}`)));
    const members = parts.map(({ digest }) => digest).toSorted();
    const manifest = artifactOf({ v: 1, root: members[0], members });
    const kept = new Map([manifest, ...parts].map(({ digest, text }) => [digest, new TextEncoder().encode(text)]));
    let asked = 0;
    const error = await failure(
      fetchSchemaClosure(manifest.digest, (wanted) => {
        asked += 1;
        return Promise.resolve(kept.get(wanted));
      }),
    );
    expect(error.code).toBe("contract-invalid");
    expect(asked).toBe(1 + 6);
  });

  test("PA.04: limits nesting to 32 levels", () => {
    expect(schemaClosure(nested(32)).members.size).toBe(1);
    expect(refusesSchema(nested(33))).toContain("nests deeper than 32");
    expectRefused({ const: parsed("[".repeat(32) + "]".repeat(32)) });
    // Deep enough to overflow the stack of a recursive walk.
    expectRefused(parsed('{"not":'.repeat(30_000) + "true" + "}".repeat(30_000)));
    expect(refusal(() => documentClosure(nested(33))).code).toBe("contract-invalid");
  });

  /** A chain of `length` references built with `link`. */
  const chain = (length: number, link: (ref: object) => object = (ref) => ref) => ({
    ...link({ $ref: "#/$defs/d1" }),
    $defs: named(
      Array.from({ length: length - 1 }, (_, index) => [`d${index + 1}`, link({ $ref: `#/$defs/d${index + 2}` })]),
      [[`d${length}`, { type: "null" }]],
    ),
  });

  test("PA.04: limits a reference chain to 32", () => {
    expect(schemaClosure(chain(32)).members.size).toBe(1);
    expect(refusesSchema(chain(33))).toContain("longer than 32 references");
    expectRefused(chain(5000));
    const inPlace = [
      (ref: object) => ({ allOf: [true, ref] }),
      (ref: object) => ({ anyOf: [ref] }),
      (ref: object) => ({ oneOf: [ref] }),
      (ref: object) => ({ not: ref }),
      // oxlint-disable-next-line unicorn/no-thenable
      (ref: object) => ({ if: true, then: ref }),
      (ref: object) => ({ if: ref }),
      (ref: object) => ({ if: false, else: ref }),
      (ref: object) => ({ dependentSchemas: { a: ref } }),
    ];
    for (const link of inPlace) {
      expect(schemaClosure(chain(32, link)).members.size).toBe(1);
      expectRefused(chain(33, link));
    }
  });

  test("PA.04: counts reference chains across artifacts", () => {
    const family: object[] = [{ type: "null" }];
    for (let index = 0; index < 33; index += 1) family.unshift({ $ref: artifactOf(family[0]).digest });
    expect(schemaClosure(family[1], family).members.size).toBe(33);
    expectRefused(family[0], family);
  });

  test("PA.04: allows recursion only if it descends into the data", () => {
    expect(schemaClosure(chain(100, (ref) => ({ properties: { next: ref } }))).members.size).toBe(1);
    expect(schemaClosure({ properties: { child: { $ref: "#" } }, items: { $ref: "#" } }).members.size).toBe(1);
    expectRefused({ $ref: "#" });
    expectRefused({ anyOf: [{ type: "null" }, { allOf: [{ $ref: "#" }] }] });
    expectRefused({ $ref: "#/$defs/a", $defs: { a: { $ref: "#/$defs/b" }, b: { not: { $ref: "#/$defs/a" } } } });
    // Rejected even though it is unreachable from the root.
    expectRefused({ $defs: { a: { $ref: "#/$defs/a" } } });
  });
});

describe("a closed bundle", () => {
  test.each([
    "https://example.com/schema.json",
    "http://127.0.0.1/",
    "file:///etc/passwd",
    "https://json-schema.org/draft/2020-12/schema",
    "other.json",
    "other.json#/a",
    "//example.com/x",
    "",
    "#anchor",
    "#/$defs/a%2562",
    "#/$defs%2Fab",
    "#/$defs/a%ff",
    "#/$defs/a b",
    "# ",
    "sha256:abc",
    `SHA256:${"a".repeat(64)}`,
    `sha256:${"A".repeat(64)}`,
    `sha256:${"a".repeat(64)}#/$defs/x`,
    `sha256:${"a".repeat(64)}#`,
    "urn:x:y",
    "data:application/json,true",
  ])("PA.04: rejects the reference %j without fetching it", ($ref) => {
    expectRefused({ $ref, $defs: { ab: true, "a b": true } });
  });

  test("PA.04: rejects a reference to an artifact outside the bundle", () => {
    expect(refusesSchema({ $ref: `sha256:${"a".repeat(64)}` })).toContain("is missing");
  });

  test.each([
    ["nothing", "#/$defs/none"],
    ["a non-schema value", "#/const"],
    ["a name in a list of names", "#/required/0"],
    ["the map of definitions itself", "#/$defs"],
    ["an inherited member", "#/constructor"],
    ["an inherited member of a map", "#/$defs/toString"],
    ["the prototype", "#/$defs/__proto__"],
  ])("PA.04: a pointer to %s is refused", (_, $ref) => {
    expectRefused({ anyOf: [{ $ref }], const: { type: "null" }, required: ["a"], $defs: { a: true } });
  });

  test("PA.04: pointers with escapes reach what they name", () => {
    const schema = { $defs: { "a/b": { type: "null" }, "c~d": { type: "string" } }, items: { $ref: "#/$defs/a~1b" } };
    expect(schemaClosure({ ...schema, contains: { $ref: "#/$defs/c~0d" } }).members.size).toBe(1);
    expectRefused({ ...schema, contains: { $ref: "#/$defs/a/b" } });
  });
});

describe("the profile", () => {
  test.each([
    ["$id below the root", { items: { $id: "urn:x:y" } }],
    ["a reference by $id", { $id: "urn:x:y", items: { $ref: "urn:x:y" } }],
    ["a repeated anchor", { $anchor: "a", items: { $anchor: "a" } }],
    ["a malformed anchor", { $anchor: "/items" }],
    ["an unknown anchor", { $anchor: "a", items: { $ref: "#b" } }],
    ["an anchor in plain data", { const: { $anchor: "a" }, items: { $ref: "#a" } }],
    ["an anchor with an ambiguous pointer", { $defs: { "a%62": { $anchor: "a" } } }],
    ["a cycle through an anchor", { $defs: { a: { $anchor: "a", allOf: [{ $ref: "#a" }] } } }],
  ])("PA.04: %s is refused", (_, schema) => {
    expectRefused(schema);
  });

  test.each([
    "$dynamicRef",
    "$dynamicAnchor",
    "$recursiveRef",
    "$recursiveAnchor",
    "$vocabulary",
    "$async",
    "$data",
    "id",
    "definitions",
    "dependencies",
    "additionalItems",
    "nullable",
    "minimun",
    "Type",
    "cotal-spend",
    "toString",
    "constructor",
    "hasOwnProperty",
  ])("PA.04: the keyword %s is refused, at the root and below", (name) => {
    for (const value of ["sha256:x", true, {}, 1]) {
      expect(refusesSchema({ [name]: value })).toContain(name);
      expectRefused({ properties: { a: { items: { [name]: value } } } });
    }
  });

  test("PA.04: does not mistake property names for keywords", () => {
    const names = { $id: true, minimun: {}, constructor: { type: "string" }, toString: false };
    expect(
      schemaClosure({ properties: names, required: ["constructor", "$id"], const: { $ref: 1 } }).members.size,
    ).toBe(1);
  });

  test.each([
    '{"__proto__":{"type":"null"}}',
    '{"properties":{"__proto__":{"type":"null"}}}',
    '{"patternProperties":{"__proto__":true}}',
    '{"dependentSchemas":{"__proto__":true}}',
    '{"dependentRequired":{"__proto__":["a"]}}',
    '{"dependentRequired":{"a":["__proto__"]}}',
    '{"$defs":{"__proto__":true}}',
    '{"required":["__proto__"]}',
    '{"items":{"properties":{"__proto__":{"properties":{"polluted":{"default":1}}}}}}',
  ])("PA.04: %s is refused, and pollutes nothing", (text) => {
    expectRefused(parsed(text));
    expect(Object.keys(Object.prototype)).toEqual([]);
  });

  test.each([
    [{ type: "strin" }],
    [{ type: [] }],
    [{ type: ["string", "string"] }],
    [{ type: 5 }],
    [{ type: ["string", null] }],
    [{ items: [{ type: "string" }] }],
    [{ items: null }],
    [{ properties: [] }],
    [{ properties: { a: 1 } }],
    [{ allOf: [] }],
    [{ allOf: {} }],
    [{ allOf: [1] }],
    [{ prefixItems: [] }],
    [{ enum: [] }],
    [{ enum: "a" }],
    [{ required: ["a", "a"] }],
    [{ required: [1] }],
    [{ required: "a" }],
    [{ minLength: -1 }],
    [{ minLength: 1.5 }],
    [{ maxItems: 2 ** 53 }],
    [{ multipleOf: 0 }],
    [{ minimum: "1" }],
    [{ uniqueItems: 1 }],
    [{ pattern: 1 }],
    [{ format: "x".repeat(65) }],
    [{ dependentRequired: { a: "b" } }],
    [{ $ref: 1 }],
    [{ $schema: "http://json-schema.org/draft-07/schema#" }],
    [{ items: { $schema: "https://json-schema.org/draft/2020-12/schema" } }],
    ["string"],
    [null],
    [[]],
    [1],
  ])("PA.04: %j is not a schema", (schema) => {
    expectRefused(schema);
  });

  test("PA.04: accepts every supported keyword", () => {
    const closure = schemaClosure({
      $schema: "https://json-schema.org/draft/2020-12/schema",
      $comment: "c",
      title: "t",
      description: "d",
      default: null,
      deprecated: false,
      readOnly: false,
      writeOnly: false,
      examples: [],
      format: "no-such-format",
      contentEncoding: "base64",
      contentMediaType: "text/plain",
      type: ["object", "array", "string", "number"],
      enum: [1],
      const: 1,
      multipleOf: 0.5,
      maximum: 1,
      exclusiveMaximum: 2,
      minimum: 1,
      exclusiveMinimum: 0,
      maxLength: 1,
      minLength: 0,
      pattern: "^a$",
      maxItems: 1,
      minItems: 0,
      uniqueItems: true,
      contains: true,
      minContains: 0,
      maxContains: 1,
      maxProperties: 1,
      minProperties: 0,
      required: [],
      dependentRequired: { a: ["b"] },
      dependentSchemas: { a: true },
      properties: { a: false },
      patternProperties: { "^b$": {} },
      propertyNames: {},
      additionalProperties: true,
      unevaluatedProperties: true,
      prefixItems: [true],
      items: true,
      unevaluatedItems: true,
      allOf: [true],
      anyOf: [true],
      oneOf: [true],
      not: false,
      if: true,
      // oxlint-disable-next-line unicorn/no-thenable
      then: true,
      else: true,
      $defs: { x: true },
      $ref: "#/$defs/x",
    });
    expect(closure.facts.get(closure.root.digest)?.patterns).toEqual(
      new Map([
        ["^a$", ""],
        ["^b$", ""],
      ]),
    );
    expect(schemaClosure(true).members.size).toBe(1);
  });
});

describe("from Zod", () => {
  test("PA.01: converts a schema's input type to JSON Schema 2020-12", () => {
    expect(zodSchema(z.strictObject({ a: z.string(), b: z.int().min(0).default(3) }))).toEqual({
      $schema: "https://json-schema.org/draft/2020-12/schema",
      type: "object",
      properties: {
        a: { type: "string" },
        b: { type: "integer", minimum: 0, maximum: Number.MAX_SAFE_INTEGER, default: 3 },
      },
      required: ["a"],
      additionalProperties: false,
    });
    expect(zodSchema(z.object({ a: z.string() }))).not.toHaveProperty("additionalProperties");
  });

  test("PA.01: a recursive schema stays self-contained", () => {
    const tree = z.looseObject({
      name: z.string(),
      get children() {
        return z.array(tree);
      },
    });
    expect(zodClosure(tree).members.size).toBe(1);
  });

  test("PA.01: rejects what JSON Schema cannot express", () => {
    for (const shape of [
      z.bigint(),
      z.date(),
      z.undefined(),
      z.object({ a: z.symbol() }),
      z.map(z.string(), z.string()),
    ]) {
      expect(refusal(() => zodClosure(shape)).code).toBe("contract-invalid");
    }
    // JSON Schema has no regex flags, so this pattern would change meaning.
    expect(refusal(() => zodClosure(z.object({ a: z.string().regex(/^a$/i) }))).code).toBe("contract-invalid");
    expect(zodClosure(z.string().regex(/^a$/u)).members.size).toBe(1);
  });
});
