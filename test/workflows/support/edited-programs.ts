/** Migrates simulated runs to edited programs. */
import { expect } from "vitest";
import { findRepeats } from "../../../services/workflow/commands/find-repeats.ts";
import { compile } from "../../../shared/application/language.ts";
import { planMigration } from "../../../shared/workflows/language/index.ts";
import { TestHost } from "./workflow-engine.ts";
import type { SampleProgram } from "./workflow-programs.ts";

export const SPAWN = `const a = await spawn("coder");\n`;

export async function recorded(source: string, capacity = Infinity): Promise<TestHost> {
  const host = Object.assign(new TestHost(), { capacity });
  await host.finish(source);
  return host;
}

export async function expectLastStepCanBeAdded({ source, script }: SampleProgram): Promise<void> {
  const host = new TestHost(script);
  await host.finish(source);
  const extended = compile(`${source} await sleep("1s");`);
  for (let length = 1; length <= host.journal.length; length += 1) {
    const journal = host.journal.slice(0, length);
    const consumedThrough = Math.max(...journal.map(({ seq }) => seq));
    expect(await planMigration(extended, { ...host.run, journal })).toEqual({
      errors: [],
      orphans: [],
      consumedThrough,
    });
  }
}

/** Returns what a migration says about a finished step that the new program lacks: without consent, and with it. */
export async function verdictsOnRemoving(step: string): Promise<unknown[]> {
  const host = await recorded(`${SPAWN} await ${step};`, 4);
  const verdict = async (keys: string[]): Promise<unknown> => {
    const { errors, orphans } = await planMigration(compile(SPAWN), host.run, { overrides: keys, carried: keys });
    return errors[0]?.code ?? orphans[0]?.verdict;
  };
  return [await verdict([]), await verdict(Object.keys(host.statuses()))];
}

/** Migrates a run that waits at its first checkpoint. */
export async function repeats(from: string, to: string): Promise<string[]> {
  const host = new TestHost({ call: { result: { receipt: { id: "r1" } } } });
  await host.finish(from);
  const run = { ...host.run, journal: host.journal.slice(0, host.journal.findIndex(({ name }) => name === "go") + 1) };
  const { errors, orphans } = await planMigration(compile(to), run);
  expect(errors).toEqual([]);
  const found = await findRepeats(compile(from), compile(to), run, orphans);
  return found.map(({ key, as = "?" }) => `${key} ${as}`);
}
