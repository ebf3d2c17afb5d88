/** Checks that a simulated run has the same result however often it is stopped. */
import { expect } from "vitest";
import { compile } from "../../../shared/application/language.ts";
import type { Program } from "../../../shared/workflows/language/index.ts";
import { TestHost, outcomeOf } from "./workflow-engine.ts";
import type { SampleProgram } from "./workflow-programs.ts";

/** Stops a run at each of the given journal lengths, then lets it finish, and then replays it. */
export async function expectSameAfterStops(
  program: Program,
  host: TestHost,
  stops: number[],
  expected: unknown,
): Promise<void> {
  for (host.capacity of stops) expect(outcomeOf(await host.finish(program))).toBeOneOf(["L5010", expected]);
  host.capacity = Infinity;
  const context = `stops at ${stops.join()} in ${program.source}`;
  expect([context, outcomeOf(await host.finish(program))]).toEqual([context, expected]);
  expect(Object.values(host.statuses())).not.toContain("pending");
  host.capacity = 0;
  expect([context, outcomeOf(await host.finish(program))]).toEqual([context, expected]);
  expect(host.violations).toEqual([]);
}

export async function expectSameAfterEveryStop({ source, script, output }: SampleProgram): Promise<void> {
  const program = compile(source);
  const uninterrupted = new TestHost(script);
  expect(await uninterrupted.finish(program)).toEqual({ state: "completed", output });
  const lengths = [...uninterrupted.journal.keys()];
  for (const stops of [...lengths.map((length) => [length]), lengths]) {
    const host = new TestHost(script);
    await expectSameAfterStops(program, host, stops, output);
    expect(host.statuses()).toEqual(uninterrupted.statuses());
    expect(host.time).toBe(uninterrupted.time);
  }
}
