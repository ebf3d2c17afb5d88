/** Finds the agents that a fork would continue with, although they have already stopped. */
import { isObject } from "../../../shared/core/contract/json.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { type JournalEntry, describeSteps, foldJournal } from "../../../shared/workflows/language/index.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { readRunState } from "../store/programs.ts";

export type RunWithJournal = { readonly row: RunRow; readonly journal: readonly JournalEntry[] };
/** Agents' names. They are unknown for a fork with another program. */
type Prompted = ReadonlySet<unknown> | "unknown";

const field = (value: unknown, name: string): unknown => (isObject(value) ? value[name] : undefined);

/** Returns the names of the agents that these runs prompted in steps other than the `reused` ones, which are request ids. */
export function promptedAgents(runs: readonly RunWithJournal[], reused: ReadonlySet<string | undefined>): Set<unknown> {
  const steps = runs.flatMap(({ journal }) => journal);
  const prompts = steps.filter(({ kind, requestId }) => (kind === "turn" || kind === "ask") && !reused.has(requestId));
  return new Set(prompts.map(({ external }) => field(external, "agent")));
}

/** A run that completed shows what the rest of its program needs: only the agents that are among the `prompted`. */
export const mayNeed = ({ end }: RunRow, spawn: JournalEntry, prompted: Prompted): boolean =>
  end?.state !== "completed" || prompted === "unknown" || prompted.has(field(spawn.external, "name"));

/** Whether its identity has been retired, as when a person despawns it or its manager stops keeping it. */
export async function isRetired({ store }: HostContext, { startedBy }: RunRow, spawn: JournalEntry): Promise<boolean> {
  const agent = { owner: startedBy.split(".")[0] ?? "", actor: String(field(spawn.external, "name")) };
  return (await store.acl.list(ledgerKey.acl(agent, "*"), AclRow)).length === 0;
}

/** Returns those of the `spawn` steps whose agent this run has despawned, with a step or by ending. */
export async function stoppedBy(
  host: HostContext,
  { row, journal }: RunWithJournal,
  spawns: readonly JournalEntry[],
  prompted: Prompted,
): Promise<JournalEntry[]> {
  const steps = [...foldJournal(journal).values()].filter(({ status }) => status === "ok");
  const shared = spawns.filter((spawn) => steps.some(({ requestId }) => requestId === spawn.requestId));
  if (shared.length === 0) return [];
  const despawned = steps.some(({ kind }) => kind === "despawn") ? await despawnedIds(host, row) : [];
  const stopped: JournalEntry[] = [];
  for (const spawn of shared) {
    // The program knows an agent by its first id, also if an earlier fork spawned it again.
    const id = field(spawn.inherited?.result ?? spawn.result, "agent");
    const mayBeNeeded = mayNeed(row, spawn, prompted);
    if (despawned.includes(id) || (mayBeNeeded && (await hasEndedWith(host, row, spawn)))) stopped.push(spawn);
  }
  return stopped;
}

/** The journal has only a hash of each step's input, so this replays the run. */
async function despawnedIds(host: HostContext, row: RunRow): Promise<unknown[]> {
  const run = await readRunState(host.store, row);
  const views = await describeSteps(host.compile(run.source, row.name, run.pins.languageVersion), run);
  return views
    .filter(({ entry }) => entry.kind === "despawn" && entry.status === "ok")
    .map(({ input }) => field(input, "agent"));
}

/** A run that fails leaves its agents. Any other end despawns them, unless the run that spawned them goes on. */
async function hasEndedWith({ table }: HostContext, { end }: RunRow, spawn: JournalEntry): Promise<boolean> {
  if (end === undefined || end.state === "failed") return false;
  const spawner = await table.read(String(field(spawn.external, "run")));
  return spawner === undefined || (spawner.end !== undefined && spawner.end.at <= end.at);
}
