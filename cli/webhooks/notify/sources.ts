/** Finds what to report, with the same commands and rights as `cotal approvals`, `cotal run list` and `cotal ps`. */
import { MANAGER_CLUSTER } from "../../../shared/agents/contract/manager.ts";
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { approvalsOf } from "../../../shared/checkpoints/client/approvals.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Call, callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { changesCursor, isChangesCursor } from "../../../shared/workflows/contract/changes.ts";
import type { RunSummary } from "../../../shared/workflows/contract/shapes.ts";
import { createSubjectFinder } from "../../checkpoints/subjects.ts";
import { agentEvent, agentKey, approvalEvent, pausedRunKey, runEvent } from "./events.ts";
import type { Observation } from "./outbox.ts";

type Client = { readonly call: Call };

export type Source = {
  readonly name: string;
  /** The start of its events' types, and the daemon and capability that it needs. */
  readonly prefix: string;
  readonly daemon: string;
  readonly capability: string;
  /** `isBusy` means that more is likely to happen soon. */
  readonly read: (client: Client) => Promise<Observation & { readonly isBusy: boolean }>;
};

const PAGE = 200;

export const createSources = (): Source[] => [
  { name: "approvals", prefix: "approval.", daemon: "provisioner", capability: "approve", read: approvalReader() },
  { name: "runs", prefix: "run.", daemon: "workflow", capability: "run", read: runReader() },
  { name: "agents", prefix: "agent.", daemon: "manager", capability: "spawn", read: agentReader() },
];

function approvalReader(): Source["read"] {
  const subjects = createSubjectFinder();
  return async (client) => {
    const approvals = await approvalsOf(client).list();
    const events = [];
    for (const approval of approvals) events.push(approvalEvent(approval, await subjects.ofApproval(client, approval)));
    const waiting = new Set(events.map(({ key }) => key));
    return { events, isOver: (key) => key.startsWith("approval/") && !waiting.has(key), isBusy: false };
  };
}

/** The runs that have changed since `from`, which is `changesCursor(0)` or the `cursor` of an earlier result. */
export async function changedRuns(client: Client, from: string): Promise<{ runs: RunSummary[]; cursor: string }> {
  const changed = new Map<string, RunSummary>();
  let cursor = from;
  for (let isFull = true; isFull;) {
    const page = await runsOf(client).list({ cursor, limit: PAGE });
    if (!isChangesCursor(page.cursor)) {
      throw notExecuted(ErrorCode.FailedPrecondition, "the workflow host is too old", "upgrade the space");
    }
    for (const run of page.runs) changed.set(run.runId, run);
    [cursor, isFull] = [page.cursor, page.runs.length === PAGE];
  }
  return { runs: [...changed.values()], cursor };
}

function runReader(): Source["read"] {
  let position = changesCursor(0);
  return async (client) => {
    const from = position;
    // After a failure, read every run again, because a restore or a power cut changes what a cursor means.
    position = changesCursor(0);
    const { runs, cursor } = await changedRuns(client, from);
    const changed = new Map(runs.map((run) => [pausedRunKey(run.runId), runEvent(run, Date.now())]));
    position = cursor;
    return {
      events: [...changed.values()].filter((event) => event !== undefined),
      isOver: (key) => changed.has(key) && changed.get(key)?.key !== key,
      isBusy: changed.size > 0,
    };
  };
}

/** An agent that retries during a provider's outage, or restarts, has not recovered yet. */
export const hasRecovered = ({ state, detail = "" }: AgentInfo): boolean =>
  state === "idle" || state === "waiting" || (state === "working" && !detail.startsWith("retrying"));

function agentReader(): Source["read"] {
  const subjects = createSubjectFinder();
  const nonAdmins = new WeakSet<Client>();
  const list = async (client: Client) => {
    try {
      if (!nonAdmins.has(client)) return await callBuiltin(client.call, MANAGER_CLUSTER, "ps", { allOwners: true });
    } catch (thrown) {
      if (!isCode(thrown, ErrorCode.PermissionDenied)) throw thrown;
      nonAdmins.add(client);
    }
    return callBuiltin(client.call, MANAGER_CLUSTER, "ps", {});
  };
  return async (client) => {
    const { agents, unreachable } = await list(client);
    const byKey = new Map(agents.map((agent) => [agentKey(agent), agent]));
    const events = [];
    for (const agent of agents.filter(({ state }) => state === "paused"))
      events.push(agentEvent(agent, Date.now(), await subjects.ofRun(client, agent.run)));
    return {
      events,
      isOver: (key) => {
        const agent = byKey.get(key);
        return agent === undefined ? key.startsWith("agent/") && unreachable.length === 0 : hasRecovered(agent);
      },
      isBusy: agents.some(({ state }) => state === "working" || state === "starting"),
    };
  };
}
