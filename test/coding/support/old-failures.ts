/** Changes to a project whose tests already fail. */
import { expect } from "vitest";
import { describeEvidence } from "../../../coding/contract/evidence-text.ts";
import type { Files } from "../../support/changes/repository.ts";
import { checkedProject } from "./checked-project.ts";

/** `fields` are further fields of the command `test`. A file that is `null` is deleted. */
export async function compare(script: string, files: Files, changed: Record<string, string | null>, fields = {}) {
  const command = "suites" in fields ? fields : { command: ["sh", "-c", script], ...fields };
  const project = checkedProject(script, files, { test: command });
  const change = await project.change(changed);
  const tests = change.evidence?.tests;
  const { result, reason, newlyFailing, fixed, stillFailing, noLongerRun } = tests?.byName ?? {};
  const lists = Object.entries({ newlyFailing, fixed, stillFailing, noLongerRun }).flatMap(([list, names]) =>
    names === undefined || names.count === 0 ? [] : [[list, names.names] as const],
  );
  return {
    ...project,
    change,
    tests,
    /** The comparison, with only the lists that have names. */
    found: { status: tests?.after?.status, result, reason, ...Object.fromEntries(lists) },
    shown: describeEvidence(change.evidence, undefined),
    printed: `${tests?.before.output}\n${tests?.after?.output}\n${tests?.byName?.output}`,
  };
}

/** `add` works, and `half` has a bug. */
export const CALC = "exports.add = (a, b) => a + b;\nexports.half = (a) => a / 3;\nexports.twice = (a) => a * 3;\n";
export const FIXES_HALF = CALC.replace("a / 3", "a / 2");
export const ALSO_BREAKS_ADD = FIXES_HALF.replace("a + b", "a - b");

/** For any runner that has a global `it`. `halves` and `doubles` fail on `CALC`. */
export const CALC_TESTS = [
  'const assert = require("node:assert");',
  'const { add, half, twice } = require("./calc.js");',
  'it("doubles", () => assert.equal(twice(2), 4));',
  'it("halves", () => assert.equal(half(4), 2));',
  'it("adds", () => assert.equal(add(1, 2), 3));',
  "",
].join("\n");

type Compared = Awaited<ReturnType<typeof compare>>;

/** Expects that the change only fixes `halves`, and that `breaking` then also breaks `adds`. */
export async function expectFixThenBreak(
  project: Compared,
  nameOf: (test: string) => string,
  breaking: Record<string, string>,
) {
  expect(project.found, `It printed: ${project.printed}`).toEqual({
    status: "failed",
    result: "no-new-failures",
    fixed: [nameOf("halves")],
    stillFailing: [nameOf("doubles")],
  });
  expect(project.tests?.after?.lines).toMatchObject({ ran: 1, total: 1 });
  project.edit(breaking);
  expect((await project.check()).evidence?.tests).toMatchObject({
    failsAsBefore: false,
    byName: { result: "new-failures", newlyFailing: { names: [nameOf("adds")] }, fixed: { count: 1 } },
  });
}
