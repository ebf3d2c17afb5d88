/** Finds what to report, with the same commands and rights as `cotal approvals`, `cotal run list` and `cotal ps`. */
import { MANAGER_CLUSTER } from "../../../shared/agents/contract/manager.ts";
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { approvalsOf } from "../../../shared/checkpoints/client/approvals.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Call, callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { changesCursor, isChangesCursor } from "../../../shared/workflows/contract/changes.ts";
import { type RunSummary, keepsFailing } from "../../../shared/workflows/contract/shapes.ts";
import { createSubjectFinder } from "../../checkpoints/subjects.ts";
import {
  agentEvent,
  agentKey,
  approvalEvent,
  failedCleanUpEvent,
  pausedRunKey,
  queuedAgentEvent,
  queuedAgentKey,
  runEvent,
  scheduleEvent,
  stuckRunEvent,
  stuckRunKey,
} from "./events.ts";
import type { Observation } from "./outbox.ts";
import { isStuckAgentKey, stuckAgentEvent } from "./stuck-agents.ts";
import { stuckManagerFinder } from "./stuck-managers.ts";
import type { Names } from "../../../shared/identity/contract/people.ts";
import { loadNames } from "../../../shared/messaging/client/presence/people.ts";
import { forWhom } from "../../../shared/checkpoints/contract/for-whom.ts";

type Client = { readonly call: Call };

export type Source = {
  readonly name: string;
  /** How its events' types begin, and the daemon and capability that it needs. */
  readonly prefixes: readonly string[];
  readonly daemon: string;
  readonly capability: string;
  /** `isBusy` means that more is likely to happen soon. */
  readonly read: (client: Client) => Promise<Observation & { readonly isBusy: boolean }>;
};

const PAGE = 200;
/** A run that is retried during a restart or a failover needs nobody. */
const STUCK_AFTER_MS = pollInterval(60_000);
const QUEUED_AFTER_MS = pollInterval(300_000);

export const createSources = (): Source[] => [
  { name: "approvals", prefixes: ["approval."], daemon: "provisioner", capability: "approve", read: approvalReader() },
  { name: "runs", prefixes: ["run."], daemon: "workflow", capability: "run", read: runReader() },
  { name: "schedules", prefixes: ["schedule."], daemon: "workflow", capability: "run", read: readSchedules },
  { name: "agents", prefixes: ["agent.", "manager."], daemon: "manager", capability: "spawn", read: agentReader() },
];

function approvalReader(): Source["read"] {
  let names: Names = {};
  /** The owners of the requesters at the last check. */
  let lookedUp = new Set<string>();
  const subjects = createSubjectFinder();
  return async (client) => {
    const approvals = await approvalsOf(client).list();
    const events = [];
    const owners = approvals
      .map(forWhom)
      .flatMap(({ isOwnAgent, requester }) => (isOwnAgent === false ? (requester?.id.split(".")[0] ?? []) : []));
    if (owners.some((owner) => !lookedUp.has(owner))) names = { ...names, ...(await loadNames(client)) };
    lookedUp = new Set(owners);
    for (const approval of approvals)
      events.push(approvalEvent(approval, await subjects.ofApproval(client, approval), names));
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
  const findStuck = stuckRunFinder();
  return async (client) => {
    const from = position;
    // After a failure, read every run again, because a restore or a power cut changes what a cursor means.
    position = changesCursor(0);
    const { runs, cursor } = await changedRuns(client, from);
    const changed = new Map(runs.map((run) => [pausedRunKey(run.runId), runEvent(run, Date.now())]));
    const stuck = findStuck(runs, from === changesCursor(0));
    const cleanUps = runs
      .filter(({ cleanUpFailed }) => cleanUpFailed)
      .map((run) => failedCleanUpEvent(run, Date.now()));
    position = cursor;
    return {
      events: [...changed.values(), ...stuck.events, ...cleanUps].filter((event) => event !== undefined),
      isOver: (key) => stuck.isOver(key) || (changed.has(key) && changed.get(key)?.key !== key),
      isBusy: changed.size > 0,
    };
  };
}

/** The returned function takes the runs that have changed since its last call, or with `isEveryRun` all runs. */
function stuckRunFinder(): (runs: readonly RunSummary[], isEveryRun: boolean) => Observation {
  let retrying = new Map<string, { readonly run: RunSummary; readonly since: number }>();
  return (runs, isEveryRun) => {
    const [earlier, now] = [retrying, Date.now()];
    if (isEveryRun) retrying = new Map();
    for (const run of runs) {
      const key = stuckRunKey(run.runId);
      if (run.retrying === true) retrying.set(key, { run, since: earlier.get(key)?.since ?? now });
      else retrying.delete(key);
    }
    const stuck = [...retrying.values()].filter(({ since }) => now - since >= STUCK_AFTER_MS);
    return {
      events: stuck.map(({ run }) => stuckRunEvent(run, now)),
      isOver: (key) => key.startsWith("stuck-run/") && !retrying.has(key),
    };
  };
}

async function readSchedules(client: Client): ReturnType<Source["read"]> {
  const failing = (await runsOf(client).schedules()).filter(keepsFailing);
  const events = failing.map((schedule) => scheduleEvent(schedule, Date.now()));
  const keys = new Set(events.map(({ key }) => key));
  return { events, isOver: (key) => key.startsWith("schedule/") && !keys.has(key), isBusy: false };
}

/** An agent that retries during a provider's outage, or restarts, has not recovered yet. */
export const hasRecovered = ({ state, detail = "" }: AgentInfo): boolean =>
  state === "idle" || state === "waiting" || (state === "working" && !detail.startsWith("retrying"));

function agentReader(): Source["read"] {
  const subjects = createSubjectFinder();
  const findStuckManagers = stuckManagerFinder();
  const nonAdmins = new WeakSet<Client>();
  const list = async (client: Client) => {
    try {
      if (!nonAdmins.has(client))
        return await callBuiltin(client.call, MANAGER_CLUSTER, "ps", { allOwners: true, ended: true });
    } catch (thrown) {
      if (!isCode(thrown, ErrorCode.PermissionDenied)) throw thrown;
      nonAdmins.add(client);
    }
    return callBuiltin(client.call, MANAGER_CLUSTER, "ps", { ended: true });
  };
  return async (client) => {
    const { agents: withEnded, unreachable } = await list(client);
    const agents = withEnded.filter(({ ended }) => ended === undefined);
    const stuck = withEnded.flatMap((agent) => stuckAgentEvent(agent, Date.now()) ?? []);
    const byKey = new Map(agents.map((agent) => [agentKey(agent), agent]));
    const managers = await findStuckManagers(client.call);
    const events = [...stuck, ...managers.events];
    for (const agent of agents.filter(({ state }) => state === "paused"))
      events.push(agentEvent(agent, Date.now(), await subjects.ofRun(client, agent.run)));
    for (const agent of agents.filter(({ queuedSince = Infinity }) => Date.now() - queuedSince >= QUEUED_AFTER_MS))
      events.push(queuedAgentEvent(agent, Date.now()));
    const queued = new Set(agents.filter(({ queuedSince }) => queuedSince !== undefined).map(queuedAgentKey));
    return {
      events,
      isOver: (key) => {
        if (managers.isOver(key)) return true;
        if (isStuckAgentKey(key)) return !stuck.some((event) => event.key === key) && unreachable.length === 0;
        if (key.startsWith("queued-agent/")) return !queued.has(key) && unreachable.length === 0;
        const agent = byKey.get(key);
        return agent === undefined ? key.startsWith("agent/") && unreachable.length === 0 : hasRecovered(agent);
      },
      isBusy: agents.some(({ state }) => state === "working" || state === "starting"),
    };
  };
}
