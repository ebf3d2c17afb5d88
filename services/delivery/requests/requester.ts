/**
 * Confirms that a caller does the work that its `madeFor` names, and finds that work's requester.
 *
 * Invariant: the answer comes only from rows and facts that the space's daemons have written. Work that is unknown, has
 * ended or is someone else's has no requester, and the three cannot be told apart.
 */
import { readDecision, readResult } from "../../../shared/actions/server/facts.ts";
import { AgentRef } from "../../../shared/agents/contract/manager-shapes.ts";
import { NameRow, nameKey } from "../../../shared/agents/rows.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { dotForm, parseDotForm } from "../../../shared/core/contract/principals.ts";
import { type CallerRef, MadeFor } from "../../../shared/endpoints/contract/wire/made-for.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { runActor } from "../../../shared/identity/rows/runs.ts";
import type { Requester, RequesterAnswer, RequesterArgs } from "../../../shared/requests/contract/requester.ts";
import { REQUEST_ID, REQUEST_LIMITS, shortDigest } from "../../../shared/requests/contract/requests.ts";
import { type RequestRow, requesterOf } from "../../../shared/requests/rows.ts";
import { RunRow, requesterOfRun, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import { type RequestContext, readRequestByRef } from "./context.ts";
import { holdsRole } from "./lifecycles.ts";
import { takerOf } from "./position.ts";
import { settle } from "./settle.ts";
import { readWithReplaced } from "./relatives.ts";
import { isObject } from "../../../shared/core/contract/json.ts";

type Claim<Kind = MadeFor["kind"]> = {
  readonly caller: CallerRef;
  readonly madeFor: Extract<MadeFor, { kind: Kind }>;
  /** If set, the work need only have been open at this time. */
  readonly acceptedAt?: number | undefined;
};

export async function handleRequester(context: RequestContext, args: RequesterArgs): Promise<RequesterAnswer> {
  if ("caller" in args) return { requester: await confirmRequester(context, args) };
  const stored = await readRequestByRef(context, args.parent);
  const parent = stored && (await settle(context, stored));
  return parent === undefined || parent.end !== undefined ? {} : { requester: requesterOf(parent) };
}

/** `depth` counts the turns that were submitted for each other. */
export async function confirmRequester(
  context: RequestContext,
  { madeFor, ...claim }: Claim,
  depth = 0,
): Promise<Requester | undefined> {
  if (madeFor.kind === "thread") return { id: dotForm(claim.caller), thread: madeFor.thread };
  if (madeFor.kind === "request") return confirmRequest(context, { ...claim, madeFor });
  // An open space has neither runs nor managed agents.
  if (context.isOpen || depth > REQUEST_LIMITS.depth) return undefined;
  return madeFor.kind === "run"
    ? confirmRun(context, { ...claim, madeFor })
    : confirmTurn(context, { ...claim, madeFor }, depth);
}

const wasOpen = (endedAt: number | undefined, acceptedAt = Infinity): boolean =>
  endedAt === undefined || acceptedAt <= endedAt;

async function confirmRequest(
  context: RequestContext,
  { caller, madeFor: { sender, id, messageDigest }, acceptedAt }: Claim<"request">,
): Promise<Requester | undefined> {
  const rows = REQUEST_ID.test(id) ? await readWithReplaced(context, parseDotForm(sender), id) : [];
  const stored = rows.find(({ messageId }) => shortDigest(messageId) === messageDigest);
  if (stored === undefined || stored.erasedAt !== undefined) return undefined;
  const request = await settle(context, stored);
  const isConfirmed = wasOpen(request.end?.at, acceptedAt) && (await worksOn(context, request, caller));
  return isConfirmed ? requesterOf(request) : undefined;
}

/** A recipient can work on a request without `begin`, as it does if the service was down when the request arrived. */
async function worksOn(context: RequestContext, request: RequestRow, caller: CallerRef): Promise<boolean> {
  const { agent, agentUid, route, recipientUid } = request;
  const [address, uid] = [dotForm(caller), context.isOpen ? undefined : caller.uid];
  if (agent !== undefined) return agent === address && agentUid === uid;
  if (route === undefined) return false;
  if ("agent" in route) return route.agent === address && recipientUid === uid;
  return (await takerOf(context, request)) === address && holdsRole(context, address, route.role, uid);
}

/** A run's actor is retired with the run, so only a run that is still working or cleaning up can call. */
async function confirmRun(
  context: RequestContext,
  { caller, madeFor: { runId } }: Claim<"run">,
): Promise<Requester | undefined> {
  if (caller.actor !== runActor(runId)) return undefined;
  // The row of a pruned run has another shape.
  const run = (await bucketOf(context, "workflow").readIfValid(workflowKey.state(runId), RunRow))?.value;
  return run !== undefined && parseDotForm(run.startedBy)?.owner === caller.owner ? requesterOfRun(run) : undefined;
}

/** A turn is for the requester of the call that submitted it. */
async function confirmTurn(
  context: RequestContext,
  { caller, madeFor: { submitter, id }, acceptedAt }: Claim<"turn">,
  depth: number,
): Promise<Requester | undefined> {
  const ref = { ...submitter, endpoint: EndpointName.Manager, id, goalId: id };
  const decision = await readDecision(context, ref);
  if (decision?.decision !== "accepted") return undefined;
  const { op, args, goalId = id, madeFor: given } = decision.request;
  const agent = AgentRef.safeParse(isObject(args) && args["agent"]).data;
  if (agent === undefined || (op.command !== "turn" && op.command !== "ask")) return undefined;
  const [result, name] = await Promise.all([
    readResult(context, { ...ref, goalId }),
    bucketOf(context, "records").read(nameKey(agent.owner ?? submitter.owner, agent.name), NameRow),
  ]);
  const isItsAgent = name !== undefined && "lifecycleUid" in name.value && name.value.lifecycleUid === caller.uid;
  if (!isItsAgent || !wasOpen(result?.ts, acceptedAt)) return undefined;
  if (given === undefined) return { id: dotForm(submitter) };
  const madeFor = MadeFor.safeParse(given).data;
  return madeFor && confirmRequester(context, { caller: submitter, madeFor, acceptedAt: decision.ts }, depth + 1);
}
