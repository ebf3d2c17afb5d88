/** Capability syntax, grants, containment and storage. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  RequestedCapabilities,
  CAPABILITY_WORDS,
  StoredCapabilities,
  MAX_CAPABILITIES,
  intersectCapabilities,
  containsCapability,
  grantedCapabilities,
  parseCapability,
} from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { ActorGrantArgs } from "../../../shared/identity/contract/shapes.ts";
import { MintArgs } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { Scope } from "../../../shared/endpoints/contract/wire/views.ts";
import { AclRow } from "../../../shared/identity/rows/ledger.ts";
import { refusal } from "../../support/refusal.ts";

const ECHO = "com.example.echo";

/** Uses few endpoints so that generated capabilities often overlap. */
const some = fc
  .record({
    endpoint: fc.constantFrom(ECHO, "com.example.job", "org.x"),
    name: fc.constantFrom("", ":audit", ":a"),
    all: fc.constantFrom("", "@all"),
  })
  .map(({ endpoint, name, all }) => `${endpoint}${name}${all}`);
const lists = fc.array(fc.oneof(some, fc.constantFrom(...CAPABILITY_WORDS)), { maxLength: 6 });

describe("syntax", () => {
  test.each([
    [ECHO, { kind: "endpoint", endpoint: ECHO, scatter: false }],
    [`${ECHO}@all`, { kind: "endpoint", endpoint: ECHO, scatter: true }],
    [`${ECHO}:audit`, { kind: "endpoint", endpoint: ECHO, capability: "audit", scatter: false }],
    [`${ECHO}:audit@all`, { kind: "endpoint", endpoint: ECHO, capability: "audit", scatter: true }],
    ["serve", { kind: "word", word: "serve" }],
  ])("PD.06 %s", (text, parsed) => {
    expect(parseCapability(text)).toEqual(parsed);
  });

  test.each([
    "",
    "*",
    ">",
    "com.*",
    "*.echo",
    "com.example.>",
    "Com.Example",
    "com..echo",
    "com.example.echo.",
    `${ECHO}:`,
    `${ECHO}:*`,
    `${ECHO}:a:b`,
    `${ECHO}@all@all`,
    `${ECHO}@all:audit`,
    `${ECHO}@one`,
    "manager:spawn",
    "provisioner@all",
    "serve@all",
    "com_example_echo",
    `com.${"e".repeat(64)}`,
    `${ECHO}:${"a".repeat(33)}`,
    `${ECHO} `,
    `${ECHO}\n`,
  ])("PD.06 %j is invalid, including in rows and requests", (text) => {
    expect(parseCapability(text)).toBeUndefined();
    expect(RequestedCapabilities.safeParse([text]).success).toBe(false);
    expect(StoredCapabilities.safeParse([text]).success).toBe(false);
    expect(refusal(() => grantedCapabilities([text])).code).toBe("bad-request");
  });

  test("parsing never throws", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "binary", maxLength: 80 }), (text) => {
        const parsed = parseCapability(text);
        expect(parsed === undefined || /^[a-z0-9.:@-]+$/.test(text)).toBe(true);
      }),
    );
  });
});

describe("granting", () => {
  test("the valid scopes are the view scopes and serve", () => {
    expect(CAPABILITY_WORDS).toEqual([
      ...Object.values(Scope),
      "serve",
      "run",
      "approve",
      "approve-named",
      "review",
      "assign-roles",
      "any-target",
    ]);
    expect(grantedCapabilities(CAPABILITY_WORDS)).toEqual([...CAPABILITY_WORDS].toSorted());
  });

  test("A.08 rejects an unknown scope and lists the valid ones", () => {
    const { code, message, next, outcome } = refusal(() => grantedCapabilities(["serve", "audit"]));
    expect([code, outcome]).toEqual(["bad-request", "not-executed"]);
    expect(message).toContain('"audit"');
    for (const word of [...CAPABILITY_WORDS, `${ECHO}:audit`]) expect(next).toContain(word);
  });

  test("A.08 rejects a malformed capability with the expected form, truncating long input", () => {
    const { message, next } = refusal(() => grantedCapabilities([`${"x.".repeat(200)}*`]));
    expect(message.length).toBeLessThan(200);
    for (const form of [ECHO, `${ECHO}:audit`, "@all", "serve"]) expect(next).toContain(form);
  });

  test("sorts, deduplicates and limits the list", () => {
    expect(grantedCapabilities(["serve", `${ECHO}:b`, ECHO, "serve"])).toEqual([ECHO, `${ECHO}:b`, "serve"]);
    const many = Array.from({ length: MAX_CAPABILITIES + 1 }, (_, at) => `com.e${at}`);
    expect(refusal(() => grantedCapabilities(many)).message).toContain("33");
    expect(grantedCapabilities([...many.slice(1), ...many.slice(1)])).toHaveLength(MAX_CAPABILITIES);
  });
});

describe("W9.04 containment", () => {
  test.each([
    [ECHO, ECHO, true],
    [`${ECHO}@all`, ECHO, true],
    [ECHO, `${ECHO}@all`, false],
    [ECHO, `${ECHO}:audit`, false],
    [`${ECHO}@all`, `${ECHO}:audit`, false],
    [`${ECHO}:audit`, ECHO, false],
    [`${ECHO}:audit@all`, `${ECHO}:audit`, true],
    [`${ECHO}:audit`, `${ECHO}:audit@all`, false],
    ["com.example", ECHO, false],
    [ECHO, `${ECHO}o`, false],
    ["admin", "purge", false],
    ["serve", "serve", true],
  ])("%s contains %s: %s", (outer, inner, contains) => {
    expect(containsCapability(outer, inner)).toBe(contains);
  });

  test("the intersection is exactly what both lists allow", async () => {
    await fc.assert(
      fc.property(lists, lists, some, (one, other, asked) => {
        const shared = intersectCapabilities(one, other);
        const within = (list: readonly string[]) => list.some((outer) => containsCapability(outer, asked));
        expect(within(shared)).toBe(within(one) && within(other));
        expect(StoredCapabilities.safeParse(shared).success).toBe(true);
      }),
    );
  });
});

describe("rows and requests", () => {
  const acl = {
    v: 1,
    name: "a",
    allowSubscribe: [],
    durables: true,
    credential: `U${"A".repeat(55)}`,
    at: 0,
  };

  test("an older row without capabilities reads as having none", () => {
    expect(AclRow.parse(acl).capabilities).toBeUndefined();
    expect(AclRow.parse({ ...acl, capabilities: [ECHO, "serve"] }).capabilities).toEqual([ECHO, "serve"]);
  });

  test.each([
    ["unsorted capabilities", ["serve", ECHO]],
    ["a duplicate capability", [ECHO, ECHO]],
    ["too many capabilities", Array.from({ length: 33 }, (_, at) => `com.e${String(at).padStart(2, "0")}`)],
    ["an invalid capability", ["*"]],
  ])("a row with %s is corrupt", (_, capabilities) => {
    expect(AclRow.safeParse({ ...acl, capabilities }).success).toBe(false);
  });

  test("a request may be unsorted but must respect the count limit", () => {
    const grant = { owner: `u_${"a".repeat(26)}`, actor: "a" };
    const mint = { profile: "agent", owner: "acme", actor: "a", name: "a", userKey: acl.credential };
    const many = Array.from({ length: 33 }, (_, at) => `com.e${at}`);
    for (const [shape, whole] of [[ActorGrantArgs, grant] as const, [MintArgs, mint] as const]) {
      expect(shape.safeParse({ ...whole, capabilities: ["serve", `${ECHO}@all`, ECHO] }).success).toBe(true);
      expect(shape.safeParse({ ...whole, capabilities: many }).success).toBe(false);
      expect(shape.safeParse({ ...whole, capabilities: ["a b"] }).success).toBe(false);
    }
  });
});
