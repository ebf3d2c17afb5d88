/** Data subjects and reserved event and fact topics (§13.2). */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  type DataAddress,
  parseDataSubject,
  dataSubject,
} from "../../../shared/endpoints/contract/wire/data-subjects.ts";
import {
  type EventTopic,
  type FactTopic,
  eventTopic,
  factTopic,
  parseEventTopic,
  parseFactTopic,
} from "../../../shared/endpoints/contract/wire/topics.ts";
import { lifecycleUids, principals, spaces } from "../../support/random/arbitraries.ts";
import { blocks, commands, endpoints, epochs, ids } from "../support/endpoint-subjects.ts";
import { expectTotal, nearMissText } from "../../support/random/near-miss.ts";
import { refusal } from "../../support/refusal.ts";

const OWNER = "u_aaaaaaaaaaaaaaaaaaaaaaaaaa";
const UID = "c".repeat(26);
const INSTANCE = "i".repeat(26);
const HEX = "0a".repeat(32);
const triple = { owner: OWNER, actor: "alice", uid: UID };
const at = { endpoint: "com.acme", instanceId: INSTANCE, epoch: 7 };
const mine = `${OWNER}.alice.${UID}`;

const SUBJECTS: readonly [string, DataAddress][] = [
  [`epe.com_acme.${INSTANCE}.7.ev.build.done`, { category: "epe", ...at, topic: "ev.build.done" }],
  [`epf.com_acme.dec.${mine}.r1`, { category: "epf", endpoint: "com.acme", topic: `dec.${mine}.r1` }],
  [`epj.com_acme.run.${mine}`, { category: "epj", endpoint: "com.acme", command: "run", ...triple }],
  [
    `epj.com_acme.run.self.${mine}`,
    { category: "epj", endpoint: "com.acme", command: "run", target: { mode: "self" }, ...triple },
  ],
  [
    `epj.com_acme.run.exact.local.bob.${UID}.${mine}`,
    {
      category: "epj",
      endpoint: "com.acme",
      command: "run",
      ...triple,
      target: { mode: "exact", owner: "local", actor: "bob", uid: UID },
    },
  ],
  [`ept.com_acme.${INSTANCE}.7.t-1.schedule`, { category: "ept", ...at, timerId: "t-1", timer: "schedule" }],
  [`ept.com_acme.${INSTANCE}.7.t-1.armed`, { category: "ept", ...at, timerId: "t-1", timer: "armed" }],
  [`ept.com_acme.${INSTANCE}.7.t-1.fire`, { category: "ept", ...at, timerId: "t-1", timer: "fire" }],
  [`epr.com_acme.${INSTANCE}.7.goal.${mine}.g1`, { category: "epr", ...at, kind: "goal", qualifier: `${mine}.g1` }],
  [`epc.${HEX}`, { category: "epc", digest: `sha256:${HEX}` }],
  [`epw.com_acme.builds.${mine}.r1`, { category: "epw", endpoint: "com.acme", pool: "builds", ...triple, id: "r1" }],
  ["eps.com_acme.s_1.7.in", { category: "eps", endpoint: "com.acme", sessionId: "s_1", epoch: 7, side: "in" }],
  ["eps.com_acme.s_1.7.out", { category: "eps", endpoint: "com.acme", sessionId: "s_1", epoch: 7, side: "out" }],
];

describe("W132.17 data subjects", () => {
  test.each(SUBJECTS)("W132.17 %s", (tail, address) => {
    expect(dataSubject("main", address)).toBe(`cotal.main.${tail}`);
    expect(parseDataSubject(`cotal.main.${tail}`)).toEqual({ space: "main", ...address });
  });

  test("W132.17 subjects round-trip", async () => {
    const published = fc.record({ endpoint: endpoints, instanceId: lifecycleUids, epoch: epochs });
    const caller = fc.tuple(principals, lifecycleUids).map(([principal, uid]) => ({ ...principal, uid }));
    const topics = fc.array(ids, { minLength: 1, maxLength: 5 }).map((tokens) => tokens.join("."));
    const addresses: fc.Arbitrary<DataAddress> = fc.oneof(
      fc.tuple(published, topics).map(([from, topic]) => ({ category: "epe" as const, ...from, topic })),
      fc.tuple(endpoints, topics).map(([endpoint, topic]) => ({ category: "epf" as const, endpoint, topic })),
      fc
        .tuple(endpoints, commands, caller, fc.option(blocks, { nil: undefined }))
        .map(([endpoint, command, from, target]) => ({
          category: "epj" as const,
          endpoint,
          command,
          ...from,
          ...(target === undefined ? {} : { target }),
        })),
      fc
        .tuple(published, ids, fc.constantFrom("schedule" as const, "armed" as const, "fire" as const))
        .map(([from, timerId, timer]) => ({ category: "ept" as const, ...from, timerId, timer })),
      fc
        .tuple(published, ids, topics)
        .map(([from, kind, qualifier]) => ({ category: "epr" as const, ...from, kind, qualifier })),
      fc
        .tuple(endpoints, commands, caller, ids)
        .map(([endpoint, pool, from, id]) => ({ category: "epw" as const, endpoint, pool, ...from, id })),
      fc
        .tuple(endpoints, ids, epochs, fc.constantFrom("in" as const, "out" as const))
        .map(([endpoint, sessionId, epoch, side]) => ({ category: "eps" as const, endpoint, sessionId, epoch, side })),
    );
    await fc.assert(
      fc.property(spaces, addresses, (space, address) => {
        expect(parseDataSubject(dataSubject(space, address))).toEqual({ space, ...address });
      }),
      { numRuns: 500 },
    );
  });

  const broken = SUBJECTS.flatMap(([tail]) => [
    `cotal.main.${tail}.`,
    `cotal.main..${tail}`,
    `cotal.main.${tail.slice(0, tail.lastIndexOf("."))}`,
    `cotal.main.${tail.slice(0, tail.lastIndexOf("."))}.*`,
    `cotal.main.${tail.slice(0, tail.lastIndexOf("."))}.>`,
    `cotal.main.${tail.toUpperCase()}`,
    `cotal.main.x${tail}`,
    `cotal.${tail}`,
    `cotal.main.${tail}`.padEnd(1025, "x"),
  ]);

  test("W132.17 rejects wrong token counts, wildcards, capitals, empty tokens and 1025 bytes", () => {
    // Dropping a token can be valid for variable-length topics and qualifiers.
    const shorter = broken.filter((text) => parseDataSubject(text) !== undefined);
    expect(shorter.map((text) => text.split(".")[2])).toEqual(["epe", "epf", "epr"]);
  });

  test("W132.17 rejects a missing topic or qualifier, and valid tokens over 1024 bytes in total", () => {
    const long = `cotal.main.epf.com_acme.${Array(20).fill("x".repeat(60)).join(".")}`;
    const short = ["epf.com_acme", `epe.com_acme.${INSTANCE}.7`, `epr.com_acme.${INSTANCE}.7.goal`];
    const texts = [long, ...short.map((tail) => `cotal.main.${tail}`)];
    expect(texts.filter((text) => parseDataSubject(text) !== undefined)).toEqual([]);
    expect(parseDataSubject(long.slice(0, 999))).toBeDefined();
  });

  test.each<[string, DataAddress]>([
    ["an id that is missing", { category: "ept", ...at, timerId: undefined as unknown as string, timer: "fire" }],
    ["a topic without tokens", { category: "epe", ...at, topic: "" }],
    ["a topic that is a wildcard", { category: "epf", endpoint: "a", topic: "dec.>" }],
    ["a qualifier with an empty token", { category: "epr", ...at, kind: "goal", qualifier: "a..b" }],
    ["a topic past 1024 bytes", { category: "epe", ...at, topic: Array(20).fill("x".repeat(64)).join(".") }],
    ["an upper-case pool", { category: "epw", endpoint: "a", pool: "Builds", ...triple, id: "r" }],
    ["a pool of 33 characters", { category: "epw", endpoint: "a", pool: "p".repeat(33), ...triple, id: "r" }],
    ["an id of 65 characters", { category: "epw", endpoint: "a", pool: "p", ...triple, id: "r".repeat(65) }],
    ["an invalid timer stage", { category: "ept", ...at, timerId: "t", timer: "fired" as "fire" }],
    ["a digest with another algorithm", { category: "epc", digest: `md5:${HEX}` }],
    ["an invalid epoch", { category: "eps", endpoint: "a", sessionId: "s", epoch: 1.5, side: "in" }],
  ])("W132.17 %s is refused", (_what, address) => {
    expect(refusal(() => dataSubject("main", address)).code).toBe("bad-request");
  });
});

const EVENTS: readonly [string, EventTopic][] = [
  ["ev.build.done", { family: "ev", cluster: "build", event: "done" }],
  [`goal.${mine}.g1.progress`, { family: "goal", ...triple, goalId: "g1", step: "progress" }],
  ["cp.tok_1.waiting", { family: "cp", token: "tok_1", step: "waiting" }],
];
const FACTS: readonly [string, FactTopic][] = [
  [`dec.${mine}.r1`, { family: "dec", ...triple, id: "r1" }],
  ["quar.41", { family: "quar", sourceSeq: 41 }],
  [`goal.${mine}.g1.result`, { family: "goal", ...triple, goalId: "g1", fact: "result" }],
  [`goal.${mine}.g1.bind`, { family: "goal", ...triple, goalId: "g1", fact: "bind" }],
  [`wrk.builds.${mine}.r1`, { family: "wrk", pool: "builds", ...triple, id: "r1" }],
  [`eff.${mine}.r1`, { family: "eff", ...triple, id: "r1" }],
  ["cp.tok_1", { family: "cp", token: "tok_1" }],
  [`receipt.${mine}.r1.41`, { family: "receipt", ...triple, id: "r1", sourceSeq: 41 }],
];

describe("W132.18 reserved topics", () => {
  test.each(EVENTS)("W132.18 event %s", (text, topic) => {
    expect(eventTopic(topic)).toBe(text);
    expect(parseEventTopic(text)).toEqual(topic);
  });

  test.each(FACTS)("W132.18 fact %s", (text, topic) => {
    expect(factTopic(topic)).toBe(text);
    expect(parseFactTopic(text)).toEqual(topic);
  });

  test.each([
    "quar.0",
    "quar.041",
    "quar.9007199254740992",
    "quar.41.1",
    `dec.alice.${UID}.r1`,
    `dec.self.alice.${UID}.r1`,
    `dec.${mine}.r1.r2`,
    `dec.${mine}.*`,
    `goal.${mine}.g1.started`,
    `receipt.${mine}.r1`,
    `wrk.Builds.${mine}.r1`,
    "cp",
    "ev.build.done",
    "constructor.x",
    "",
  ])("W132.18 %j is not a fact topic", (text) => {
    expect(parseFactTopic(text)).toBeUndefined();
  });

  test("W132.18 no caller-chosen id makes a decision look like a quarantine", () => {
    const topics = FACTS.map(([, topic]) => factTopic(topic).split(".")[0]);
    expect(new Set(topics).size).toBe(7);
    expect(parseFactTopic(`quar.${mine}.41`)).toBeUndefined();
  });

  test("W132.18 a family that does not exist is refused", () => {
    expect(refusal(() => factTopic({ family: "done", id: "r" } as unknown as FactTopic)).code).toBe("bad-request");
    expect(refusal(() => eventTopic({ family: "toString" } as unknown as EventTopic)).code).toBe("bad-request");
  });

  test("W132.17 W132.18 mutated subjects parse faithfully or not at all", async () => {
    const texts = [...SUBJECTS.map(([tail]) => `cotal.main.${tail}`), ...[...EVENTS, ...FACTS].map(([text]) => text)];
    await fc.assert(
      fc.property(nearMissText(texts), (text) => {
        expectTotal(() => [parseDataSubject(text), parseEventTopic(text), parseFactTopic(text)]);
        const parsed = parseDataSubject(text);
        expect(parsed === undefined ? text : dataSubject(parsed.space, parsed)).toBe(text);
        const event = parseEventTopic(text);
        expect(event === undefined ? text : eventTopic(event)).toBe(text);
        const fact = parseFactTopic(text);
        expect(fact === undefined ? text : factTopic(fact)).toBe(text);
      }),
      { numRuns: 2000 },
    );
  });
});
