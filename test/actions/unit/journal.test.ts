/** Parsing and fingerprinting submissions, and the states of a goal. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { canonicalDigest, digestOf } from "../../../shared/core/contract/canonical.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { DEFAULT_CEILING } from "../../../shared/endpoints/contract/schema/declare.ts";
import { factError } from "../../../shared/actions/contract/facts.ts";
import { fingerprintOf } from "../../../shared/actions/contract/fingerprint.ts";
import { GOAL_STATES, TERMINAL_STATES, goalMayMove } from "../../../shared/actions/contract/goal.ts";
import { parseStrictJson } from "../../../shared/actions/contract/strict-json.ts";
import { executorSubjects, parseExecutorRequest } from "../../../shared/actions/contract/subjects.ts";
import { refusal } from "../../support/refusal.ts";

const parse = (text: string, limits = {}): unknown =>
  parseStrictJson(Buffer.from(text), { ...DEFAULT_CEILING, ...limits });
const uid = "a".repeat(26);
const address = { endpoint: "com.acme.jobs", command: "run", owner: "local", actor: "alice", uid };

test.each([
  '{"a":1,"a":1}',
  '[{"a":1,"\\u0061":2}]',
  '"\\ud800"',
  '{"\\udc00":1}',
  "1e999",
  "9007199254740993",
  "{",
  "",
])("W134.05 %s is not I-JSON", (text) => expect(refusal(() => parse(text)).code).toBe("bad-request"));

test("punctuation inside strings is not counted", async () => {
  const text = fc.string({ unit: fc.constantFrom('"', "\\", ":", ",", "{", "]", "é") });
  await fc.assert(
    fc.property(text, text, (name, item) => {
      const value = { [name]: [item] };
      expect(parse(JSON.stringify(value, undefined, 1), { maxDepth: 2, maxItems: 2 })).toEqual(value);
    }),
    { seed: 1 },
  );
});

test.each(Object.entries({ maxBytes: 19, maxDepth: 3, maxItems: 4 }))("W134.10 %s is exact", (name, limit) => {
  const text = '{"a":[1,{ }],"b":2}';
  expect(parse(text, { [name]: limit })).toEqual({ a: [1, {}], b: 2 });
  expect(refusal(() => parse(text, { [name]: limit - 1 })).code).toBe("resource-exhausted");
});

test("W134.05 a fingerprint covers exactly the fields that determine the effect", () => {
  const caller = `"caller":{"id":"local.alice","lifecycleUid":"${uid}"}`;
  const command = '"command":"run","endpoint":"com.acme.jobs"';
  expect(fingerprintOf(address, { id: "x", deadlineMs: 5 })).toBe(digestOf(`{${caller},${command},"id":"x"}`));
  const target = { owner: "o", actor: "a", lifecycleUid: "u", extra: 1 };
  const op = { inputDigest: "i", outputDigest: "o" };
  const body = { id: "x", goalId: "g", class: "journal", auth: "t", args: { b: 1, a: null, toJSON: 2 }, op, target };
  expect(fingerprintOf({ ...address, target: { mode: "owner" } }, body)).toBe(
    digestOf(
      `{"args":{"a":null,"b":1,"toJSON":2},"authDigest":"${digestOf("t")}","authz":"owner",${caller},"class":"journal",${command},` +
        '"goalId":"g","id":"x","inputDigest":"i","outputDigest":"o","target":{"actor":"a","lifecycleUid":"u","owner":"o"}}',
    ),
  );
});

test("a fingerprint is the canonical digest for any values and any order of names", async () => {
  const fields = { caller: { id: "local.alice", lifecycleUid: uid }, command: "run", endpoint: address.endpoint };
  await fc.assert(
    fc.property(fc.jsonValue(), fc.jsonValue(), (args, goalId) => {
      expect(fingerprintOf(address, { args, goalId })).toBe(canonicalDigest({ ...fields, args, goalId }));
    }),
    { seed: 1, examples: [[{ 9: 0, 10: 0 }, [{ b: -0, a: 1e-7 }]]] },
  );
});

test("W134.09 a rejection's detail is cut to 256 bytes between characters", () => {
  expect(factError(badRequest(`a${"😀".repeat(100)}`)).detail).toBe(`a${"😀".repeat(63)}`);
});

test("W136A.02 a cancelling goal can only finish, and a finished one never changes", () => {
  const [accepted, running, waiting, cancelling, ...terminal] = GOAL_STATES.map((from) =>
    GOAL_STATES.filter((to) => goalMayMove(from, to)),
  );
  expect(accepted).toEqual(["running", "cancelling", ...TERMINAL_STATES]);
  expect([running, waiting]).toEqual([GOAL_STATES.slice(1), GOAL_STATES.slice(1)]);
  expect([cancelling, terminal.flat()]).toEqual([TERMINAL_STATES, []]);
});

test("an executor is answered only on its own reply subjects", () => {
  const executor = { endpoint: "com.acme.jobs", instanceId: uid, epoch: 1 };
  const { request, reply, signal } = executorSubjects("main", executor);
  expect(parseExecutorRequest(request, `${reply}.1`)).toEqual(executor);
  for (const other of ["", signal, `${executorSubjects("main", { ...executor, epoch: 11 }).reply}.1`]) {
    expect(parseExecutorRequest(request, other)).toBeUndefined();
  }
});
