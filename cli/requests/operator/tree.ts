/** Assembles a tree from the delivery service's requests and the workflow host's runs. */
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { parseDotForm } from "../../../shared/core/contract/principals.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { type Call, callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { isRunActor, runActor } from "../../../shared/identity/rows/runs.ts";
import { A2A_TASK_ID } from "../../../shared/requests/contract/a2a-tasks.ts";
import {
  REQUEST_ADMIN_LIMITS,
  type RequestDetails,
  type RequestEntry,
} from "../../../shared/requests/contract/admin.ts";
import { REQUEST_ID } from "../../../shared/requests/contract/requests.ts";
import { WORKFLOW_CLUSTER } from "../../../shared/workflows/contract/commands.ts";
import type { OutlineArgs, OutlineStep, RunOutline } from "../../../shared/workflows/contract/outline.ts";
import { listRequests, readTaskWork, showRequest } from "./connection.ts";
import type { RequestTree, TreeNode } from "./tree-shape.ts";

type Branch = Omit<TreeNode, "depth"> & { readonly children?: readonly Branch[] };
type Reader = { readonly call: Call; readonly gaps: Set<string>; runsLeft: number; requestsLeft: number };

const MAX_NODES = 500;
const MAX_RUNS = 50;
/** Of the requests that the runs have sent. */
const MAX_RUN_REQUESTS = 100;
const CONCURRENCY = 4;
const DEADLINE = { deadlineMs: 15_000 };
const TOO_LARGE = "The tree is too large to be shown whole.";

/** `id` names a request, an A2A task or a run. */
export async function readTree(call: Call, id: string): Promise<RequestTree> {
  const reader: Reader = { call, gaps: new Set(), runsLeft: MAX_RUNS, requestsLeft: MAX_RUN_REQUESTS };
  if (A2A_TASK_ID.test(id)) {
    const work = await readTaskWork(call, id);
    return readTree(call, "runId" in work ? work.runId : work.requestId);
  }
  if (REQUEST_ID.test(id)) {
    const shown = await showRequest(call, id);
    const { request, text, reply, usage, whyNoRetry, calls } = shown;
    const details = { request, text, reply, usage, whyNoRetry, calls };
    return { ...flatten(reader, await treeOfRequest(reader, shown)), id, details };
  }
  if (id.startsWith("req_") || !ID_TOKEN.test(id)) {
    const message = `${JSON.stringify(id)} is not the id of a request, an A2A task or a run`;
    throw notExecuted(ErrorCode.BadRequest, message, "find a request's id with cotal task list");
  }
  return { ...flatten(reader, await treeOfRun(reader, await readOutline(reader, { runId: id }))), id };
}

const readOutline = ({ call }: Reader, args: OutlineArgs): Promise<RunOutline> =>
  callBuiltin(call, WORKFLOW_CLUSTER, "run-outline", args, DEADLINE);

/** A part that cannot be read is reported, and does not hide the rest. */
async function orGap<T>({ gaps }: Reader, part: string, reading: Promise<T>): Promise<T | undefined> {
  try {
    return await reading;
  } catch (thrown) {
    const isGone = isCode(thrown, ErrorCode.NotFound);
    gaps.add(isGone ? `${part} is no longer stored.` : `${part} cannot be read: ${toCotalError(thrown).message}.`);
    return undefined;
  }
}

async function treeOfRequest(reader: Reader, shown: RequestDetails): Promise<Branch> {
  const first = shown.root && (await orGap(reader, "The first request", showRequest(reader.call, shown.root)));
  const root = first || shown;
  const actor = parseDotForm(root.request.sender)?.actor ?? "";
  const run = isRunActor(actor) && (await orGap(reader, "The run that sent it", readOutline(reader, { actor })));
  return run ? treeOfRun(reader, run) : requestBranch(reader, root);
}

async function treeOfRun(reader: Reader, outline: RunOutline): Promise<Branch> {
  const runId = outline.run.parent?.run;
  const parent = runId && (await orGap(reader, `Run ${runId}`, readOutline(reader, { runId })));
  return parent ? treeOfRun(reader, parent) : runBranch(reader, outline);
}

function requestBranch({ gaps }: Reader, { request: root, descendants, approvals, omitted }: RequestDetails): Branch {
  if (omitted > 0) gaps.add(TOO_LARGE);
  const branchOf = (request: RequestEntry): Branch => {
    const { id, state, createdAt, startedAt, endedAt, sender: by, reason } = request;
    const asked = approvals
      .filter((approval) => approval.request === id)
      .map(({ title: name, request: _id, ...approval }): Branch => ({ type: "approval", name, ...approval }));
    const children = [...asked, ...descendants.filter(({ parent }) => parent === id).map(branchOf)];
    return { type: "request", id, state, createdAt, startedAt, endedAt, by, reason, request, children };
  };
  return branchOf(root);
}

async function runBranch(reader: Reader, { run, steps, omitted, forkedAs }: RunOutline): Promise<Branch> {
  const { runId: id, name, state, createdAt, endedAt, startedBy: by, error, continuedAs } = run;
  if (omitted > 0) reader.gaps.add(TOO_LARGE);
  const laterRuns = [...steps.map(({ child }) => child), continuedAs].filter((runId) => runId !== undefined);
  const children = [
    ...steps.flatMap((step) => stepBranch(step, endedAt) ?? []),
    ...(await requestsOfRun(reader, id, by)),
    ...(await mapConcurrent(laterRuns, CONCURRENCY, (runId) => linkedRun(reader, runId))).flat(),
  ];
  const reason = error && keepStart(error.message, REQUEST_ADMIN_LIMITS.reasonLength);
  const ownState = continuedAs === undefined ? state : "continued";
  return { type: "run", id, name, state: ownState, createdAt, endedAt, by, reason, forkedAs, children };
}

async function linkedRun(reader: Reader, runId: string): Promise<Branch[]> {
  reader.runsLeft -= 1;
  if (reader.runsLeft < 0) {
    reader.gaps.add(TOO_LARGE);
    return [];
  }
  const outline = await orGap(reader, `Run ${runId}`, readOutline(reader, { runId }));
  return outline === undefined ? [] : [await runBranch(reader, outline)];
}

async function requestsOfRun(reader: Reader, runId: string, startedBy: string): Promise<Branch[]> {
  const sender = `${parseDotForm(startedBy)?.owner}.${runActor(runId)}`;
  const { requests, cursor } = await listRequests(reader.call, { sender }, { limit: MAX_RUN_REQUESTS });
  const shown = requests.slice(0, reader.requestsLeft);
  reader.requestsLeft -= shown.length;
  if (cursor !== undefined || shown.length < requests.length) reader.gaps.add(TOO_LARGE);
  return mapConcurrent(shown, CONCURRENCY, async ({ id }) => requestBranch(reader, await showRequest(reader.call, id)));
}

function stepBranch(step: OutlineStep, runEndedAt: number | undefined): Branch | undefined {
  const { kind, name, state, startedAt: createdAt, endedAt = runEndedAt, by, verdict, agent } = step;
  if (kind === "child") return undefined;
  const common = { name, createdAt, endedAt };
  if (kind === "turn") {
    const turnState = state === "pending" ? "working" : state === "ok" ? "completed" : state;
    return { type: "turn", ...common, state: turnState, agent };
  }
  // A checkpoint that nobody answers in time also ends as `ok`.
  const unanswered = state === "pending" ? "waiting" : state === "ok" ? "expired" : state;
  return { type: "approval", ...common, state: verdict ?? unanswered, by };
}

function flatten({ gaps }: Reader, root: Branch): Pick<RequestTree, "nodes" | "gaps"> {
  const nodesOf = ({ children = [], ...node }: Branch, depth: number): TreeNode[] => [
    { ...node, depth },
    ...children.toSorted((a, b) => a.createdAt - b.createdAt).flatMap((child) => nodesOf(child, depth + 1)),
  ];
  const nodes = nodesOf(root, 0);
  if (nodes.length > MAX_NODES) gaps.add(TOO_LARGE);
  return { nodes: nodes.slice(0, MAX_NODES), gaps: [...gaps] };
}
