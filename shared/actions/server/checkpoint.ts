/** Pauses an action at a durable checkpoint (§13.6). A later attempt finds the checkpoint and any answer by name. */
import { retry } from "../../core/async/retry.ts";
import { type Checkpoint, type CheckpointTerms, MAX_PROMPT_LENGTH } from "../../checkpoints/contract/shapes.ts";
import { CotalError, ErrorCode, badRequest, isUnreachable } from "../../core/contract/errors.ts";
import { formatPath } from "../../core/contract/exact-json.ts";
import { derivedId } from "../../checkpoints/rows.ts";
import { keepStart } from "../../core/contract/shorten.ts";
import { permissiveSchema } from "../../endpoints/server/user-schema/publish.ts";
import { parseIncoming } from "../../endpoints/server/user-schema/values.ts";
import type { ActionContext, CheckpointOptions } from "../../endpoints/server/handlers.ts";

/** The part of the endpoint's checkpoint client that actions use. */
export type CheckpointClient = {
  readonly create: (request: CheckpointTerms & { token: string; deadline: number }) => Promise<Checkpoint>;
  readonly wait: (token: string, signal?: AbortSignal) => Promise<Checkpoint>;
  readonly cancel: (token: string) => Promise<Checkpoint>;
};

const RETRY_MS = 1000;

export async function awaitCheckpoint<T>(
  client: CheckpointClient,
  goal: ActionContext,
  name: string,
  options: CheckpointOptions<T>,
): Promise<T> {
  const { timeoutMs, prompt = name, schema } = options;
  if (!Number.isSafeInteger(timeoutMs) || timeoutMs < 1) throw badRequest("timeoutMs must be a positive integer");
  // The token is the checkpoint's ID. Every attempt at this goal derives the same one.
  let token = derivedId([goal.from, goal.caller.uid, goal.goalId, goal.seq, name]);
  let deadline = Date.now() + timeoutMs;
  let question = prompt;
  for (;;) {
    const checkpoint = await waitAtCheckpoint(client, goal, question, {
      token,
      deadline,
      ...termsOf(goal, question, options),
    });
    const value = answerOf(checkpoint, name);
    if (schema === undefined) return value as T;
    const { data, error } = await parseIncoming(schema, value);
    const issue = error?.issues[0];
    if (issue === undefined) return data as T;
    // The provisioner checks answers only against the JSON Schema, which lacks Zod's refinements, so this invalid
    // answer has settled the checkpoint. Ask again at a new one, with the same deadline.
    const reason = `The last answer was refused (${formatPath("value", issue.path)}: ${issue.message}).`;
    question = keepStart(`${prompt}\n${reason}`, MAX_PROMPT_LENGTH);
    token = derivedId([token]);
    ({ deadline } = checkpoint);
  }
}

/** Creates the checkpoint if it is new, and returns it once it is settled. */
export async function waitAtCheckpoint(
  client: CheckpointClient,
  goal: ActionContext,
  prompt: string,
  request: Parameters<CheckpointClient["create"]>[0],
): Promise<Checkpoint> {
  const { token } = request;
  // The client retries for a limited time, but an outage of any length must not fail the goal.
  let checkpoint = await retry({ retryIf: isUnreachable, delay: RETRY_MS, signal: goal.signal }, () =>
    client.create(request),
  ).catch((thrown: unknown) => {
    if (isUnreachable(thrown)) goal.signal.throwIfAborted();
    throw thrown;
  });
  try {
    goal.signal.throwIfAborted();
    if (checkpoint.state === "waiting") {
      checkpoint = await goal.waitFor(client.wait(token, goal.signal), { checkpoint: token, prompt });
    }
  } catch (thrown) {
    // Cancel the checkpoint only if the goal has ended. `unavailable` means that the goal moves to another process,
    // which will wait at the same checkpoint. If cancelling fails, the checkpoint expires at its deadline.
    const reason: unknown = goal.signal.reason;
    const hasEnded = reason instanceof CotalError && reason.code !== ErrorCode.Unavailable;
    if (hasEnded) await client.cancel(token).catch(() => undefined);
    throw reason ?? thrown;
  }
  return checkpoint;
}

function answerOf({ state, answer }: Checkpoint, name: string): unknown {
  if (state === "resumed") return answer?.value;
  if (state === "expired") throw new CotalError(ErrorCode.Expired, `nobody answered the checkpoint ${name} in time`);
  if (state === "cancelled") throw new CotalError(ErrorCode.Cancelled, `the checkpoint ${name} was cancelled`);
  const note = answer?.note === undefined ? "" : `: ${answer.note}`;
  throw new CotalError(ErrorCode.PermissionDenied, `${answer?.by} denied the checkpoint ${name}${note}`);
}

function termsOf(
  { caller, from, goalId }: ActionContext,
  prompt: string,
  { schema, approval }: CheckpointOptions<unknown>,
): CheckpointTerms {
  const answer = schema && { schema: permissiveSchema(schema) };
  // An approval has no `holder`: a holder answers without the `approve` capability, so the caller could approve itself.
  return approval === true
    ? { ...answer, approval: { prompt, owner: caller.principal.owner, source: `goal ${goalId}` } }
    : { ...answer, holder: { id: from, lifecycleUid: caller.uid } };
}
