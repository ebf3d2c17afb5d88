/**
 * Asks a command's guard, and waits for a person if the guard holds it (§13.6).
 *
 * Invariants
 * 1. `passGuard` returns only after an `allow`, or an approval of a hold. Every other path throws.
 * 2. An `allow` is not stored, so each attempt at a goal asks again. A held goal waits at a checkpoint whose token
 *    is derived from the whole request, so later attempts find that checkpoint and no other request can use it.
 */
import { randomUUID } from "node:crypto";
import { z } from "zod";
import { unlessAborted } from "../../core/async/wait.ts";
import type { CheckpointRequest } from "../../checkpoints/client/checkpoints.ts";
import { retryTransient } from "../../endpoints/client/transient.ts";
import { ApprovalRequest, type Checkpoint } from "../../checkpoints/contract/shapes.ts";
import { canonicalDigest } from "../../core/contract/canonical.ts";
import { type CotalError, ErrorCode, notExecuted, toCotalError } from "../../core/contract/errors.ts";
import type { CommandDeclaration } from "../../endpoints/contract/schema/declare.ts";
import { derivedId } from "../../checkpoints/rows.ts";
import {
  ArgumentLimits,
  GuardAnswer,
  GuardRequest,
  type GuardTerms,
  type Obligations,
  applyLimits,
} from "../contract/guards.ts";
import { artifactRefused } from "../contract/refusals.ts";
import { waitAtCheckpoint } from "../../actions/server/checkpoint.ts";
import type { CallContext } from "../../endpoints/server/handlers.ts";
import { verifyArtifact } from "../client/artifacts.ts";
import { type GovernedHost, currentAnchor, isGoal, requestOf } from "./context.ts";
import { traceOf } from "../../endpoints/contract/wire/envelope.ts";

type Check = {
  readonly host: GovernedHost;
  readonly guard: GuardTerms;
  readonly request: GuardRequest;
  readonly call: CallContext;
};
type Hold = CheckpointRequest & { readonly approval: ApprovalRequest };

const DEFAULT_HOLD_MS = 86_400_000;
/** A call must be answered on the connection that received it, whose credential has at least this long left. */
const MAX_CALL_HOLD_MS = 240_000;
const HoldDetails = z.object({ limits: ArgumentLimits.default({}) });

const denied = (message: string, next: string): CotalError => notExecuted(ErrorCode.PermissionDenied, message, next);
const askOperatorOf = ({ endpoint }: GuardTerms): string => `change the request, or ask whoever runs ${endpoint}`;
const suffix = (text: string | undefined): string => (text === undefined ? "" : `: ${text}`);

/** Returns the arguments that the handler may run with. */
export async function passGuard(
  host: GovernedHost,
  guard: GuardTerms,
  { name, input }: CommandDeclaration,
  args: unknown,
  call: CallContext,
): Promise<unknown> {
  // A goal is stored before it runs, so it has a stream sequence. A direct call has none.
  const sourceSeq = isGoal(call) ? call.seq : undefined;
  const fields = { ...requestOf(host, name, call), sourceSeq, target: call.target, args: args ?? null };
  const request = GuardRequest.parse(JSON.parse(JSON.stringify(fields, jsonReplacer)));
  const limits = await decide({ host, guard, request, call });
  const limited = applyLimits(args, limits);
  if (limited === args) return args;
  // Ignore issues in fields without a limit: the first parse may have transformed those into invalid input.
  const { issues = [] } = (await input?.safeParseAsync(limited))?.error ?? {};
  const issue = issues.find(({ path: [field] }) => field === undefined || field in limits);
  if (issue === undefined) return limited;
  throw denied(`the guard's limits make the arguments invalid: ${issue.message}`, askOperatorOf(guard));
}

/** The guard must see what the handler will get, and a schema can produce values that JSON would drop. */
function jsonReplacer(_key: string, value: unknown): unknown {
  if (value instanceof Set || value instanceof Map) return [...value];
  return typeof value === "bigint" || value instanceof RegExp ? String(value) : value;
}

async function decide(check: Check): Promise<ArgumentLimits> {
  const { host, guard, request, call } = check;
  // A direct call gets a random token, because its caller may reuse its id and one approval must not cover the repeats.
  const token = isGoal(call) ? derivedId({ guard: guard.endpoint, request }) : randomUUID();
  const earlier = isGoal(call) && (await retryTransient(() => host.checkpoints.get(token), call.signal));
  if (earlier) {
    return awaitApproval(check, {
      token,
      deadline: earlier.deadline,
      approval: ApprovalRequest.parse(earlier.approval),
    });
  }
  const answer = await askGuard(check);
  if (answer.decision === "deny") {
    throw denied(`the guard ${guard.endpoint} denied ${request.command}${suffix(answer.reason)}`, askOperatorOf(guard));
  }
  const limits = answer.obligations && (await verifiedLimits(check, answer.obligations));
  if (answer.decision === "allow") return limits ?? {};
  const timeoutMs = Math.min(answer.timeoutMs ?? DEFAULT_HOLD_MS, isGoal(call) ? Infinity : MAX_CALL_HOLD_MS);
  const { command, caller, target } = request;
  const approval = {
    prompt: answer.reason ?? `Allow ${command}?`,
    owner: answer.approver ?? host.session.me.principal.owner,
    source: `held by ${guard.endpoint}`,
    details: { command, from: caller.id, target, args: applyLimits(request.args, limits ?? {}), limits },
  };
  return awaitApproval(check, { token, deadline: Date.now() + timeoutMs, approval });
}

async function askGuard({ host, guard, request, call }: Check): Promise<GuardAnswer> {
  const options = { deadlineMs: guard.timeoutMs, retry: true, ...traceOf(call) };
  try {
    return GuardAnswer.parse((await host.session.endpoints.call(guard.endpoint, "decide", request, options)).data);
  } catch (thrown) {
    throw denied(
      `${request.command} was denied, because its guard ${guard.endpoint} gave no decision: ${toCotalError(thrown).message}`,
      `check that the guard is running, and that the actor which serves ${host.endpoint} may call it`,
    );
  }
}

async function verifiedLimits({ host, request, call }: Check, obligations: Obligations): Promise<ArgumentLimits> {
  const [{ keyId, requestDigest, limits }, { space, endpoint }] = [obligations, request];
  const what = "the guard's answer";
  const anchor = await currentAnchor(host, keyId, call);
  verifyArtifact(obligations, anchor, { what, space, keyId, role: "obligations", names: [endpoint] });
  if (requestDigest !== canonicalDigest(request)) throw artifactRefused("replayed", `${what} is for another request`);
  return limits;
}

async function awaitApproval({ host, request: { command }, call }: Check, hold: Hold): Promise<ArgumentLimits> {
  const checkpoint = isGoal(call)
    ? await waitAtCheckpoint(host.checkpoints, call, hold.approval.prompt, hold)
    : await holdCall(host, hold, call.signal);
  const { state, answer } = checkpoint ?? {};
  if (state === "resumed") return HoldDetails.parse(hold.approval.details).limits;
  if (state === "denied") {
    throw denied(`${answer?.by} denied ${command}${suffix(answer?.note)}`, `ask ${answer?.by} before you try again`);
  }
  throw denied(`nobody approved ${command} in time`, "try again, and have it answered with cotal approve");
}

/** Returns `undefined` if the caller's deadline passes or the host stops. The approval is then withdrawn. */
async function holdCall(
  { checkpoints, stopping }: GovernedHost,
  hold: Hold,
  signal: AbortSignal,
): Promise<Checkpoint | undefined> {
  await checkpoints.create(hold);
  const answered = checkpoints.wait(hold.token, signal).catch(() => undefined);
  const checkpoint = await unlessAborted(answered, stopping);
  if (checkpoint === undefined) await checkpoints.cancel(hold.token);
  return checkpoint;
}
