/** Clean-ups, continuing as a new run, and child runs, in the engine and in a simulation. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { compile } from "../../../../shared/application/language.ts";
import {
  type JournalEntry,
  dryRun,
  foldJournal,
  parseScript,
  planFork,
  planMigration,
} from "../../../../shared/workflows/language/index.ts";
import { nextMacrotask } from "../../../../shared/workflows/language/runtime/eventual.ts";
import { TestHost, evaluate, outcomeOf } from "../../support/workflow-engine.ts";

const defer = (name: string, options = ""): string =>
  `cotal.defer((ending) => cotal.post("log", "${name} " + ending, { name: "note" }), { name: "${name}", ${options} });`;
const posts = ({ performed }: TestHost): string[] => [
  ...new Map(
    performed.flatMap((request) => (request.kind === "post" ? [[request.requestId, request.input.text] as const] : [])),
  ).values(),
];
const locked = `async () => { ${defer("lock")} await sleep("1h"); }`;
/** A booking that takes `time` and then succeeds or fails. */
const book = (name: string, time: string, succeeds = true): string =>
  `(async () => { ${defer(name, 'until: "run"')} await sleep("${time}"); assert(${succeeds}); })()`;
const BOOKINGS = `[${book("a", "1s")}, ${book("b", "2s")}, ${book("c", "3s", false)}]`;
const BOOKED = `await Promise.all([${book("a", "2s")}, Promise.all([${book("b", "1s")}])]);`;

test.each([
  ["success", `${defer("a")} ${defer("b")} cotal.output(1);`, 1, ["b completed", "a completed"]],
  ["a failure", `${defer("a")} assert(false);`, "L4012", ["a failed"]],
  ["a lost race", `await race({ a: ${locked}, b: () => sleep("1s") });`, null, ["lock cancelled"]],
  [
    "a failed sibling",
    `await parallel({ a: () => parallel({ inner: ${locked} }), b: async () => { await sleep("1s"); assert(false); } });`,
    "L4012",
    ["lock cancelled"],
  ],
  ["continuing", `${defer("a")} cotal.continueAsNew(2);`, null, ["a completed"]],
  [
    "one of three bookings fails",
    `await Promise.all(${BOOKINGS});`,
    "L4012",
    ["c failed", "b cancelled", "a cancelled"],
  ],
  [
    "that failure is caught",
    `await Promise.all(${BOOKINGS}).catch(log);`,
    null,
    ["c failed", "b cancelled", "a cancelled"],
  ],
  [
    "that failure is settled",
    `await Promise.allSettled(${BOOKINGS});`,
    null,
    ["c failed", "b completed", "a completed"],
  ],
  ["all bookings succeed", BOOKED, null, ["b completed", "a completed"]],
  ["a step after the bookings fails", `${BOOKED} assert(false);`, "L4012", ["b failed", "a failed"]],
  [
    "a booking loses a tie",
    `await Promise.race([${book("a", "1s")}, ${book("b", "1s")}]);`,
    null,
    ["b cancelled", "a completed"],
  ],
  [
    "a conclave",
    `await conclave([await spawn("x")], () => ${book("a", "1s")}, { name: "m" }); assert(false);`,
    "L4012",
    ["a failed"],
  ],
  ["its own branch, by default", `await parallel({ a: ${locked} }); assert(false);`, "L4012", ["lock completed"]],
])("a clean-up runs once after %s, whichever append the run stops at", async (_, source, outcome, expected) => {
  for (let stop = 0, stopped = true; stopped; stop += 1) {
    const host = new TestHost();
    host.capacity = stop;
    stopped = outcomeOf(await host.finish(source)) === "L5010";
    host.capacity = Infinity;
    expect([stop, outcomeOf(await host.finish(source)), posts(host)]).toEqual([stop, outcome, expected]);
    expect(Object.values(host.statuses())).not.toContain("pending");
  }
});

test("a cancelled run performs its clean-ups and nothing else, whichever append it stops at", async () => {
  const source = `${defer("run")} await parallel({ a: ${locked} }); await cotal.post("log", "late", { name: "late" });`;
  for (let extra = 0, stopped = true; stopped; extra += 1) {
    const host = new TestHost();
    const first = host.start(source);
    while (!first.waiting()) await nextMacrotask();
    host.capacity = host.journal.length + extra;
    first.cancel();
    stopped = outcomeOf(await host.drive(first)) === "L5010";
    host.capacity = Infinity;
    const second = host.start(source);
    second.cancel();
    expect([outcomeOf(await host.drive(second)), posts(host)]).toEqual([
      "cancelled",
      ["lock cancelled", "run cancelled"],
    ]);
  }
});

test.each([
  ['() => assert(false, "no lock")', "no lock"],
  ['() => sleep("1d")', "it did not finish before its timeout"],
  ['() => cotal.defer(() => 1, { name: "inner" })', "a clean-up cannot register another clean-up"],
])("the clean-up %s fails a run that had succeeded, and the others still run", async (body, reason) => {
  const host = new TestHost();
  const result = await host.finish(`${defer("a")} cotal.defer(${body}, { name: "bad", timeout: "1m" });`);
  expect(result).toMatchObject({
    state: "failed",
    error: { code: "L4104", message: `the clean-up bad failed: ${reason}` },
  });
  expect(posts(host)).toEqual(["a completed"]);
});

test("a failed clean-up does not replace the branch's own error", async () => {
  const host = new TestHost();
  const source = 'cotal.defer(() => assert(false), { name: "bad" }); throw { code: "L4003", message: "own" };';
  expect([outcomeOf(await host.finish(source)), host.statuses()["/defer:bad#0"]]).toEqual(["L4003", "failed"]);
});

test("a fork and a migration keep a registered clean-up and a finished child", async () => {
  const source = `${defer("a")} const n = await cotal.child(1, { name: "sub" }); await sleep("1s", { name: "nap" }); cotal.output(n);`;
  const parent = new TestHost({ sub: { result: 7 } });
  await parent.finish(source);
  const { journal } = await planFork(compile(source), parent.run, "/sleep:nap#0", "run");
  const fork = new TestHost();
  for (const entry of journal) await fork.append(entry);
  expect([outcomeOf(await fork.finish(source)), posts(fork)]).toEqual([7, ["a completed"]]);
  expect(fork.performed.map(({ kind }) => kind)).not.toContain("child");
  expect(await planMigration(compile(`${source} log(n);`), parent.run)).toMatchObject({ errors: [], orphans: [] });
});

test("a fork keeps the clean-ups that outlived a finished scope", async () => {
  const source = `${BOOKED} await cotal.call("e", "c", null, { name: "pay" });`;
  const [parent, fork] = [new TestHost(), new TestHost({ pay: { error: "declined" } })];
  await parent.finish(source);
  fork.journal.push(...(await planFork(compile(source), parent.run, "/call:pay#0", "run")).journal);
  expect([outcomeOf(await fork.finish(source)), posts(fork)]).toEqual(["L4000", ["b failed", "a failed"]]);
});

test("a probe's clean-up cannot outlive it", async () => {
  const probe = (options: string) =>
    evaluate(
      `await waitUntil(() => { ${defer("a", options)} return true; }, { name: "p", every: "1s", deadline: "1m" });`,
    );
  expect([await probe(""), await probe('until: "run"')]).toEqual([null, "L4016"]);
});

test("a journal that the release c66fca15 recorded replays, and continues from any entry as it did", async () => {
  const file = new URL("../../support/released-clean-ups.txt", import.meta.url);
  const [head = "", ...lines] = readFileSync(file, "utf8").trim().split("\n");
  const { source, script, output } = JSON.parse(head) as { source: string; script: object; output: unknown };
  const journal = lines.map((line) => JSON.parse(line) as JournalEntry);
  const summary = (entries: JournalEntry[]) =>
    [...foldJournal(entries)].map(([key, { inputHash, status }]) => `${key} ${inputHash} ${status}`).toSorted();
  for (let length = 0; length <= journal.length; length += 1) {
    const host = new TestHost(script, { revision: 1 });
    host.journal.push(...journal.slice(0, length));
    host.time = Math.max(0, ...host.journal.map(({ startedAt, endedAt }) => endedAt ?? startedAt));
    if (length === journal.length) host.capacity = 0;
    expect([length, outcomeOf(await host.finish(source)), summary(host.journal)]).toEqual([
      length,
      output,
      summary(journal),
    ]);
  }
});

test.each([
  ['"text"', "text", false],
  ["{ code: 404, retry: undefined }", { code: 404 }, false],
  [
    'new Error("outer", { cause: new TypeError("inner") })',
    { name: "Error", message: "outer", cause: { name: "TypeError", message: "inner" } },
    false,
  ],
  ['{ big: "x".repeat(40000), call: log, set: new Set(), id: 1 }', { id: 1 }, true],
])("a child that throws %s gives its parent a copy", async (value, cause, incomplete) => {
  const source = `if (cotal.input) { throw ${value}; }
    await cotal.child(1, { name: "sub" }).catch(({ cause, detail }) => cotal.output([cause, detail.incomplete ?? false]));`;
  expect(outcomeOf((await dryRun(compile(source))).result)).toEqual([cause, incomplete]);
});

test("the guide's trip cancels all three bookings if one fails, and otherwise none", async () => {
  const page = readFileSync(new URL("../../../../docs/teams/workflows.md", import.meta.url), "utf8");
  const cancelled = async (last: object) => {
    const host = new TestHost({ book: [{}, {}, { after: "1s", ...last }] });
    await host.finish(/\/\/ trip\.js\n([^]*?)```/.exec(page)?.[1] ?? "");
    return host.performed.filter(({ name }) => name === "cancel").length;
  };
  expect([await cancelled({ error: "no cars" }), await cancelled({})]).toEqual([3, 0]);
});

test("a migration cannot add a step to a run that has begun to clean up", async () => {
  const host = new TestHost();
  await host.finish(defer("a"));
  const errorsAt = async (length: number) =>
    (
      await planMigration(compile(`${defer("a")} await sleep("1s");`), {
        ...host.run,
        journal: host.journal.slice(0, length),
      })
    ).errors;
  expect([await errorsAt(1), await errorsAt(2)]).toMatchObject([[], [{ code: "L5001" }]]);
});

test("continuing cannot be caught, and is refused in a branch", async () => {
  const source = "try { cotal.continueAsNew({ n: 1 }); } catch { cotal.output(1); } cotal.output(2);";
  expect(await new TestHost().finish(source)).toEqual({
    state: "completed",
    output: null,
    continued: { input: { n: 1 } },
  });
  expect(await evaluate("await parallel({ a: () => cotal.continueAsNew(1) });")).toBe("L2032");
});

test("since is refused for an event that is not a post", async () => {
  expect(await evaluate('await wait(idle("a", "1s"), { since: "start" });')).toBe("L3011");
  expect(await evaluate('cotal.output((await wait(message("a"), { since: "start" })).text);')).toBe("text");
});

test("a simulation follows continuations, and stops an endless chain", async () => {
  const program = compile(
    'await sleep("1h"); if (cotal.input !== 0) { cotal.continueAsNew(cotal.input - 1); } cotal.output("end");',
  );
  expect(await dryRun(program, { input: 2 })).toMatchObject({ result: { output: "end" }, elapsed: 3 * 3_600_000 });
  expect(outcomeOf((await dryRun(program, { input: -1 })).result)).toBe("L6002");
});

test("a simulation runs a child with the same script, unless the script answers for it", async () => {
  const program = compile(`cotal.output(cotal.input
    ? await cotal.call("e", "c", null, { name: "inner" })
    : [await cotal.child(true, { name: "sub" })]);`);
  const simulate = (script: object) => dryRun(program, { script: parseScript(script) });
  expect(await simulate({ inner: { result: 5, after: "1s" } })).toMatchObject({
    result: { output: [5] },
    elapsed: 1000,
    unused: [],
  });
  expect(outcomeOf((await simulate({ sub: { result: 6 } })).result)).toEqual([6]);
  expect(outcomeOf((await simulate({ inner: { error: "no" } })).result)).toBe("L4103");
  expect((await simulate({})).result).toMatchObject({
    error: { code: "L6001", message: expect.stringContaining("inner") },
  });
});

test("a script can name a step as the program wrote it", async () => {
  const source = 'cotal.output(await cotal.child(1, { name: "Import batch" }));';
  expect(await evaluate(source, { "Import batch": { result: 3 } })).toBe(3);
});

test("a simulation applies the limit on nested children", async () => {
  const source =
    'try { cotal.output(await cotal.child(cotal.input + 1, { name: "sub" })); } catch (error) { cotal.output([cotal.input, error.code]); }';
  expect(outcomeOf((await dryRun(compile(source), { input: 0 })).result)).toEqual([8, "L4105"]);
});
