/**
 * `participant`: the actor that started the run, as an agent. No manager runs it, so each of its turns is a checkpoint
 * that it holds.
 */
import { z } from "zod";
import { readRoster } from "../../../shared/messaging/client/presence/roster.ts";
import { createReads } from "../../../shared/messaging/client/reads.ts";
import { failure } from "../../../shared/workflows/language/engine/outcomes.ts";
import type { EffectRequest, JournalEntry } from "../../../shared/workflows/language/types.ts";
import { type Checkpoint, LATEST_DEADLINE } from "../../../shared/checkpoints/contract/shapes.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { LIVENESS_WINDOW_MS } from "../../../shared/messaging/contract/presence.ts";
import { AclRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { LifecycleRef } from "../../../shared/identity/rows/runs.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";
import { approvalOf, jsonSchemaOf, untilSettled } from "./checkpoint.ts";
import { type Effect, type EffectContext, type Progress, succeeded, waiting } from "./effect.ts";
import { failedStep } from "../runs/failures.ts";
import { RecordedNotices } from "./notices.ts";

const POLL_MS = 500;
const ROSTER_DEADLINE_MS = 10_000;
const TURN_SCHEMA = {
  type: "object",
  properties: { status: { enum: ["done", "blocked", "handoff"] }, note: { type: "string" }, to: { type: "string" } },
  additionalProperties: false,
};

/** Recorded with a `participant` step, and with each `turn` or `ask` of its handle. */
const Recorded = z.object({ participant: LifecycleRef });

export const recordedParticipant = (external: unknown): LifecycleRef | undefined =>
  Recorded.safeParse(external).data?.participant;

/** For a participant's `turn` or `ask`, returns whose it is and the notices that come with it. */
export function participantOfTurn({ kind, external }: JournalEntry): RunStep["participant"] {
  const session = kind === "turn" || kind === "ask" ? recordedParticipant(external) : undefined;
  return session && { id: dotForm(session), notices: RecordedNotices.parse(external).notices.map(({ text }) => text) };
}

/** Returns the lifecycle behind a handle's `agent`, if `participant` returned that handle. */
export function participantNamed({ entries }: EffectContext, agent: string): LifecycleRef | undefined {
  const entry = entries.findLast(
    ({ kind, result }) => kind === "participant" && isObject(result) && result["agent"] === agent,
  );
  return recordedParticipant(entry?.external);
}

export const participant: Effect<"participant"> = {
  prepare: async ({ admission }) => ({ participant: admission.caller }),
  advance: async (run, { external, startedAt }) => {
    const starter = await impersonalStarter(run);
    if (starter !== undefined) {
      const message = `the run has no participant, because ${starter} started it`;
      return failedStep({ code: ErrorCode.FailedPrecondition, message });
    }
    const session = Recorded.parse(external).participant;
    const now = run.host.now();
    if (await isOnline(run, session))
      return succeeded({ agent: session.actor, persona: "participant", kind: "participant" });
    // The session may have just connected, or another session of the same actor may have just left.
    if (now < startedAt + LIVENESS_WINDOW_MS) return waiting({ at: now + POLL_MS });
    return failure("L4002", `${session.actor}, who started the run, is offline`, ErrorCode.Unavailable);
  },
};

async function impersonalStarter({ host, row, admission: { identity }, client }: EffectContext) {
  if (row.schedule !== undefined) return "a schedule";
  if (row.parent !== undefined) return "another run";
  // Logging in writes the run's row.
  await client();
  const { value } = await host.store.acl.require(ledgerKey.acl(identity, identity.uid), AclRow);
  return value.startedByAgent ? "a managed agent" : undefined;
}

async function isOnline({ host, client }: EffectContext, session: LifecycleRef): Promise<boolean> {
  const reads = createReads((await client()).call, ROSTER_DEADLINE_MS);
  // An invalid record does not show that anyone is online.
  const roster = await readRoster(reads, { rejected: () => undefined }, host.now);
  return roster.some(({ id, live, lifecycleUid }) => live && id === dotForm(session) && lifecycleUid === session.uid);
}

/** Gives the participant its turn, unless that has been done. */
export async function promptParticipant(
  run: EffectContext,
  request: EffectRequest<"turn" | "ask">,
  prompt: string,
): Promise<Progress> {
  const { participant: session } = Recorded.parse(request.external);
  const existing = request.resumed ? await run.host.checkpoints.get(request.requestId) : undefined;
  if (existing !== undefined) return progressOf(run, request, existing);
  const created = await run.host.checkpoints.create({
    token: request.requestId,
    deadline: Math.min(Math.ceil(request.dueAt ?? Infinity), LATEST_DEADLINE),
    schema:
      request.kind === "ask" ? (request.input.jsonSchema ?? jsonSchemaOf(request.input.schema ?? {})) : TURN_SCHEMA,
    holder: { id: dotForm(session), lifecycleUid: session.uid },
    approval: approvalOf(run, request.name, prompt),
  });
  return progressOf(run, request, created);
}

export async function peekParticipant(
  run: EffectContext,
  request: EffectRequest<"turn" | "ask">,
): Promise<Progress | undefined> {
  const stored = await run.host.checkpoints.get(request.requestId);
  return stored === undefined || stored.state === "cancelled" ? undefined : progressOf(run, request, stored);
}

/** A denial ends a turn as `blocked`, and is a failed attempt of an `ask`. */
function progressOf(run: EffectContext, { kind, input }: EffectRequest<"turn" | "ask">, stored: Checkpoint): Progress {
  const { state, answer, deadline, settledAt = deadline } = stored;
  if (state === "waiting") return untilSettled(run, stored);
  const at = Math.min(settledAt, deadline);
  if (answer === undefined) {
    const message = `${input.agent} did not answer before the deadline`;
    return { ...failure("L4003", message, ErrorCode.DeadlineExceeded), endedAt: at };
  }
  const value = state === "resumed" ? (answer.value ?? {}) : null;
  if (kind === "ask") return succeeded(value, at);
  const note = answer.note !== undefined && { note: answer.note };
  return succeeded({ status: value === null ? "blocked" : "done", ...note, ...value, at }, at);
}
