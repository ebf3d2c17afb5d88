/**
 * The retirement-only manager (§13.1): retires the agents of a stopped manager, and exits.
 *
 * Invariant: it takes the data directory's lock before it connects, and never registers, serves or starts an agent.
 */
import type { Context } from "../../shared/daemon/process/lifecycle.ts";
import { ErrorCode, badRequest, notExecuted } from "../../shared/core/contract/errors.ts";
import type { NameRow } from "../../shared/agents/rows.ts";
import type { OpenedSpace } from "../../shared/daemon/run.ts";
import type { SpaceScope } from "../../shared/daemon/scope.ts";
import type { ManagerSettings } from "./config.ts";
import type { AgentRecord } from "./host/agent-files.ts";
import { Agent } from "./host/agent.ts";
import { retireAndReleaseName } from "./host/claims.ts";
import type { HostContext } from "./host/context.ts";
import { supervise } from "./host/supervisor.ts";
import { joinSpace } from "./join-space.ts";
import { NO_TELEMETRY } from "./telemetry.ts";
import { withAddedSpaces } from "../../shared/identity/keys/added-spaces.ts";
import { APPLICATION } from "./application.ts";
import { openHost } from "./extension.ts";

/**
 * `skipped-not-owned`: the agent belongs to another manager. `held`: the agent could not be retired, because its record
 * in the data directory is unreadable or its retirement did not finish.
 */
type Outcome = "retired" | "already-retired" | "skipped-not-owned" | "held";
type Result = { readonly owner: string; readonly agent: string; readonly outcome: Outcome };

const RETIRE_MS = 60_000;

/** Returns the function that opens each space. The process exits after the last one, or at the first failure. */
export function retireAndExit({ values, end }: Context<ManagerSettings>): (scope: SpaceScope) => Promise<OpenedSpace> {
  const remaining = new Set(withAddedSpaces("manager", values.keys, values.spaces));
  if (remaining.size === 0 || remaining.has("*"))
    throw badRequest("retiring agents needs a list of spaces", "name them in COTAL_SPACES");
  return async (scope) => {
    try {
      await retireSpace(scope, values);
    } catch (thrown) {
      end(thrown);
      throw thrown;
    }
    remaining.delete(scope.space);
    // A daemon exits with 0 only after a stop signal.
    if (remaining.size === 0) process.kill(process.pid, "SIGTERM");
    return { summary: { retirementOnly: true } };
  };
}

async function retireSpace(scope: SpaceScope, settingsTemplate: ManagerSettings): Promise<void> {
  const { settings, services } = await joinSpace(scope, settingsTemplate);
  // Children on other managers are not despawned here. Those managers remove them at their next identity check.
  const { context, tearDown } = openHost(APPLICATION?.open(undefined)(scope.space), settings, {
    ...services,
    telemetry: NO_TELEMETRY,
    despawnChildren: async () => undefined,
  });
  const records = context.files.readAll();
  const others = (await services.state.heldNames()).filter((row) =>
    records.every(({ agentId }) => agentId !== row.agentId),
  );
  const results: Result[] = context.files
    .ended()
    .map(({ info }) => ({ owner: info.owner, agent: info.name, outcome: "already-retired" }));
  const note = async ({ owner, name }: Pick<NameRow, "owner" | "name">, work: Promise<Outcome>): Promise<void> =>
    void results.push({ owner, agent: name, outcome: await work.catch(() => "held" as const) });
  await Promise.all([
    ...records.map((record) => note(record, retireRecord(context, record))),
    ...others.map((row) => note(row, retireName(context, row))),
  ]);
  for (const result of results) scope.log.info("Retirement result", result);
  const held = results.filter(({ outcome }) => outcome === "held").map(({ agent }) => agent);
  if (held.length === 0) return tearDown();
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `could not retire ${held.join(", ")}`,
    "run this again, or use cotal despawn --force",
  );
}

async function retireRecord(context: HostContext, record: AgentRecord): Promise<Outcome> {
  const agent = new Agent(context, record);
  agent.end({ state: "stopped", by: "manager", reason: "its manager was retired" });
  void supervise(agent);
  return (await agent.until(() => agent.isRemoved, RETIRE_MS)) ? "retired" : "held";
}

/** Handles a name that is in use but has no readable record in this manager's data directory. */
async function retireName(context: HostContext, row: NameRow): Promise<Outcome> {
  if (row.manager !== context.executor.instanceId) return "skipped-not-owned";
  if (context.files.has(row.agentId)) return "held";
  await retireAndReleaseName(context, row);
  return "retired";
}
