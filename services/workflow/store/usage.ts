/**
 * What a run's steps and agents have used. It is kept outside the journal, so that no program can depend on it. Every
 * write replaces one entry of a row, and can therefore be repeated.
 */
import { isDeepStrictEqual } from "node:util";
import { type Usage, totalUsage } from "../../../shared/agents/contract/usage.ts";
import type { RunUsage } from "../../../shared/workflows/contract/shapes.ts";
import { UsageRow, usageKey } from "../../../shared/workflows/rows/usage.ts";
import type { Store } from "./store.ts";

/** With more agents than this, the row would approach the broker's size limit, so the run reports no usage. */
const MAX_ENTRIES = 1000;

async function setEntry({ workflow }: Store, key: string, name: string, usage: Usage): Promise<void> {
  for (;;) {
    const { value, revision } = (await workflow.read(key, UsageRow)) ?? { value: { entries: {} }, revision: 0 };
    const entries: UsageRow["entries"] = value.entries;
    if (isDeepStrictEqual(entries[name], usage) || Object.keys(entries).length > MAX_ENTRIES) return;
    const row = { entries: { ...entries, [name]: usage } };
    if ((await workflow.tryPut(key, row, { ifRevision: revision })) !== undefined) return;
  }
}

/** An `ask` has one request for each of its attempts. */
export const saveStepUsage = (store: Store, runId: string, step: string, request: string, used: Usage): Promise<void> =>
  setEntry(store, usageKey.step(runId, step), request, used);

export const saveAgentUsage = (store: Store, runId: string, agent: string, total: Usage): Promise<void> =>
  setEntry(store, usageKey.agents(runId), agent, totalUsage([total]));

export async function readStepUsage({ workflow }: Store, runId: string, step: string): Promise<Usage | undefined> {
  const row = await workflow.read(usageKey.step(runId, step), UsageRow);
  return row && totalUsage(Object.values(row.value.entries));
}

export async function readRunUsage({ workflow }: Store, runId: string): Promise<RunUsage | undefined> {
  const row = await workflow.read(usageKey.agents(runId), UsageRow);
  const agents = Object.entries(row?.value.entries ?? {}).map(([agent, usage]) => ({ agent, ...usage }));
  return row === undefined || agents.length > MAX_ENTRIES ? undefined : { ...totalUsage(agents), agents };
}
