/** Changes whose lines are measured. A line that ends with the comment `not run` is one that no test executes. */
import { expect } from "vitest";
import { describeEvidence } from "../../../shared/changes/contract/evidence-text.ts";
import type { Files } from "../../support/changes/repository.ts";
import { checkedProject } from "./checked-project.ts";

export const text = (...lines: string[]): string => `${lines.join("\n")}\n`;

export async function measure(script: string, files: Files, changed: Files, commands: object = {}) {
  const project = checkedProject(script, files, commands);
  const { evidence } = await project.change(changed);
  const after = evidence?.tests?.after;
  return { ...project, after, lines: after?.lines, shown: describeEvidence(evidence, undefined) };
}

/** Expects that the check passed, and that exactly the marked lines of `changed` are named. */
export function expectMarkedLines({ after }: Awaited<ReturnType<typeof measure>>, changed: Files, ran?: number): void {
  const marked = Object.entries(changed).flatMap(([path, content]) =>
    content.split("\n").flatMap((line, index) => (line.endsWith(" not run") ? `${path}:${index + 1}` : [])),
  );
  const named = after?.lines?.notRun.flatMap(({ path, ranges }) =>
    ranges.flatMap(({ first, last }) => Array.from({ length: last - first + 1 }, (_, at) => `${path}:${first + at}`)),
  );
  const { notMeasured, problems } = after?.lines ?? {};
  expect({ status: after?.status, named, notMeasured, problems }, `${after?.reason}\n${after?.output}`).toEqual({
    status: "passed",
    named: marked,
    notMeasured: [],
  });
  expect(after?.lines?.ran).toBeGreaterThan(0);
  if (ran !== undefined) expect(after?.lines?.ran).toBe(ran);
}
