/**
 * Reads and suspends the agents of one budget for `monitor.ts`. Only a run's own connection may ask the manager about
 * them, and that is closed while they are on standby.
 *
 * Invariant: the name of a stopped agent is `preserved`, and its manager changes that row before it starts the agent. So
 * an agent has used nothing while the row keeps its revision.
 */
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { NameRow, nameKey } from "../../../shared/agents/rows.ts";
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { type LoadedRun, loadRun } from "../runs/loaded-run.ts";
import { inspectAgent, liftSuspension, suspendAgent } from "./agents.ts";

export class WatchedAgents {
  readonly #host: HostContext;
  readonly #loaded = new Map<string, Promise<LoadedRun>>();
  /** The runs whose connections were needed since `closeUnused`. */
  readonly #used = new Set<string>();
  readonly #stopped = new Map<string, { readonly revision: number; readonly info: AgentInfo }>();

  constructor(host: HostContext) {
    this.#host = host;
  }

  async inspect(run: RunRow, name: string): Promise<AgentInfo | undefined> {
    const owner = parseDotForm(run.startedBy)?.owner ?? "";
    const row = await this.#host.store.records.read(nameKey(owner, name), NameRow);
    const known = this.#stopped.get(name);
    if (known !== undefined && known.revision === row?.revision) return known.info;
    this.#stopped.delete(name);
    const info = await inspectAgent(await this.#load(run), name);
    if (row?.value.state === "preserved" && info !== undefined && info.runnerPid === undefined)
      this.#stopped.set(name, { revision: row.revision, info });
    return info;
  }

  async suspend(run: RunRow, name: string): Promise<void> {
    if (this.#stopped.get(name)?.info.state === "paused") return;
    this.#stopped.delete(name);
    await suspendAgent(await this.#load(run), name);
  }

  async liftSuspension(run: RunRow, name: string): Promise<void> {
    this.#stopped.delete(name);
    await liftSuspension(await this.#load(run), name);
  }

  /** Call after each check, with the agents that the budget still has. */
  async closeUnused(agents: readonly string[]): Promise<void> {
    for (const name of this.#stopped.keys()) if (!agents.includes(name)) this.#stopped.delete(name);
    for (const [runId, run] of this.#loaded) {
      if (this.#used.has(runId)) continue;
      this.#loaded.delete(runId);
      await (await run).close();
    }
    this.#used.clear();
  }

  close(): Promise<void> {
    this.#used.clear();
    return this.closeUnused([]);
  }

  #load(run: RunRow): Promise<LoadedRun> {
    const { runId } = run;
    const loading = this.#loaded.get(runId) ?? loadRun(this.#host, run);
    this.#used.add(runId);
    this.#loaded.set(runId, loading);
    loading.catch(() => this.#loaded.delete(runId));
    return loading;
  }
}
