/**
 * Changes whose lines are measured. A comment at the end of a line says what the evidence should say about it: `not run`,
 * `partly`, or `unknown` for a line that is not measured.
 */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { describeEvidence } from "../../../coding/contract/evidence-text.ts";
import type { LineRange } from "../../../coding/contract/evidence.ts";
import type { Files } from "../../support/changes/repository.ts";
import { checkedProject } from "./checked-project.ts";

/** The comment may be one of JSX or HTML. */
const MARK = / (not run|partly|unknown)(?: \*\/\}?| -->)?\r?$/;

export const text = (...lines: string[]): string => `${lines.join("\n")}\n`;

export async function measure(script: string, files: Files, changed: Files, commands: object = {}) {
  const project = checkedProject(script, files, commands);
  const { evidence } = await project.change(changed);
  const after = evidence?.tests?.after;
  return { ...project, after, lines: after?.lines, shown: describeEvidence(evidence, undefined) };
}

const numbersIn = ({ first, last }: LineRange): number[] =>
  Array.from({ length: last - first + 1 }, (_, index) => first + index);

/** Expects that the check passed, and that exactly the marked lines of `changed` are named. */
export function expectMarkedLines({ after }: Awaited<ReturnType<typeof measure>>, changed: Files, ran?: number): void {
  const marked: string[] = Object.entries(changed).flatMap(([path, content]) =>
    content.split("\n").flatMap((line, index) => MARK.exec(line)?.[1]?.concat(` ${path}:${index + 1}`) ?? []),
  );
  const { notRun = [], notMeasured = [], problems } = after?.lines ?? {};
  const named = [
    ...notRun.flatMap(({ path, ranges }) =>
      ranges.flatMap((range) => numbersIn(range).map((at) => `${range.partly ? "partly" : "not run"} ${path}:${at}`)),
    ),
    ...notMeasured.flatMap(
      ({ path, ranges }) => ranges?.flatMap(numbersIn).map((at) => `unknown ${path}:${at}`) ?? `no data ${path}`,
    ),
  ];
  expect({ status: after?.status, named: named.toSorted(), problems }, `${after?.reason}\n${after?.output}`).toEqual({
    status: "passed",
    named: marked.toSorted(),
  });
  expect(after?.lines?.ran).toBeGreaterThan(0);
  if (ran !== undefined) expect(after?.lines?.ran).toBe(ran);
}

/** Runs the script again without the measurement, and compares a file that it writes beside the worktree. */
export function expectSameWithout(script: string, folder: string, name: string): void {
  const measured = readFileSync(join(folder, name), "utf8");
  execFileSync("sh", ["-c", script], { cwd: join(folder, "fix"), stdio: "ignore" });
  expect(measured).toMatch(/sum|calc|branches/);
  expect(measured).toBe(readFileSync(join(folder, name), "utf8"));
}
