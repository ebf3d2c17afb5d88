/**
 * The state machine of a Serving service: what each input (a stored command) changes. The one process that handles the
 * service's inputs commits the changes atomically. `records.ts` defines the records.
 *
 * A caller submits an operation, which then waits for a call to the service's endpoint (its application, or `target`).
 * A reply, a timeout or a cancellation ends that wait. Principals and applications appear as numbers. An input is
 * identified by its stream `position`, and an operation's `correlation` is the position of the input that admitted it.
 *
 * Invariants
 * 1. An operation is in `slots`, the calls that await a reply, exactly while it is pending. Its wait ends once.
 * 2. A handler makes all its checks before its first change, so a rejected input writes only a `Rejection`.
 * 3. An existing operation is recognised before the binding is checked, so retries work after the binding changes.
 */
import type { Input } from "./inputs.ts";
import { type Key, servingKey } from "../../../shared/serving/rows/keys.ts";
import {
  type Binding,
  type Command,
  type CommandOf,
  type Configuration,
  type Invocation,
  MAX_PAYLOAD_BYTES,
  type Operation,
  type Policy,
  type Rejection,
  type RejectionReason,
  type Witness,
  commandCommitment,
  frameCommitment,
} from "../../../shared/serving/rows/records.ts";

/** Uncommitted changes. `get` sees earlier calls of `put`. */
export type Proposal = {
  readonly configuration: Configuration;
  readonly now: number;
  readonly get: <T>(key: Key<T>) => T | undefined;
  readonly put: <T>(key: Key<T>, value: T) => void;
  /** One call to the application for each pending operation. */
  readonly slots: Invocation[];
  /** The calls that this commit cancels. The application is notified of them afterwards. */
  readonly cancelled: Invocation[];
};

type Rejected = Pick<Rejection, "reason" | "witness">;
type Result = Rejected | undefined;

/** A witness holds the values that the rejection was based on. */
const reject = (reason: RejectionReason, witness: Witness = { kind: "none" }): Rejected => ({ reason, witness });

/** Applies an input. If it is rejected, records a `Rejection` and returns the reason. */
export function handleInput(proposal: Proposal, input: Input): RejectionReason | undefined {
  const { command, origin, position, frame, cause = "" } = input;
  const rejected = command === undefined ? reject("malformed") : dispatch(proposal, input, command);
  if (rejected === undefined) return undefined;
  proposal.put(servingKey.rejection(origin.principal, position), {
    ...rejected,
    ...describe(command),
    input: position,
    commitment: frameCommitment(frame),
    cause,
  });
  return rejected.reason;
}

/** Ends a wait that is long past its deadline, when no `timeout` input has arrived for it. */
export function forceTimeout(proposal: Proposal, slot: Invocation): void {
  endWait(proposal, slot, { phase: "timed_out" });
}

/** Summarises a rejected command: its kind, the operation or principal it names, and its revision or correlation. */
function describe(command: Command | undefined): Pick<Rejection, "family" | "subject" | "generation"> {
  const fields: Partial<Record<"operation" | "principal" | "revision" | "expectedRevision" | "correlation", number>> =
    command ?? {};
  return {
    family: command?.kind ?? "unknown",
    subject: fields.operation ?? fields.principal,
    generation: fields.revision ?? fields.expectedRevision ?? fields.correlation,
  };
}

function dispatch(proposal: Proposal, input: Input, command: Command): Result {
  // `observer` is the principal of the loop that reports passed deadlines.
  const { administrator, observer } = proposal.configuration;
  const { principal, sequence } = input.origin;
  // Only a caller's signed request has a `sequence`. Callers may send these two commands and no others.
  if (command.kind === "submit" || command.kind === "cancel") {
    return sequence === undefined ? reject("unauthorized") : handleCaller(proposal, input, command);
  }
  if (sequence !== undefined) return reject("unauthorized");
  if (command.kind === "reply") return resolveWait(proposal, input, command);
  if (principal !== (command.kind === "timeout" ? observer : administrator)) return reject("unauthorized");
  switch (command.kind) {
    case "timeout":
      return resolveWait(proposal, input, command);
    case "publish":
    case "retire":
      return changeBinding(proposal, command);
    case "policy":
      return changePolicy(proposal, command);
    case "expire":
      return expire(proposal, input, command);
  }
}

function handleCaller(proposal: Proposal, input: Input, command: CommandOf<"submit" | "cancel">): Result {
  const policy = proposal.get(servingKey.policy(input.origin.principal));
  if (policy === undefined) return reject("policy_denied");
  const { revision, read, epoch } = policy;
  const witness = { kind: "policy", revision, command: policy.command, read, epoch } as const;
  if (input.epoch !== epoch) return reject("stale_epoch", witness);
  if (!policy.command) return reject("policy_denied", witness);
  return command.kind === "submit" ? submit(proposal, input, command, policy) : cancel(proposal, input, command);
}

function submit(proposal: Proposal, input: Input, command: CommandOf<"submit">, policy: Policy): Result {
  const { principal } = input.origin;
  const { operation, codec, revision, deadline, payload } = command;
  const key = servingKey.operation(principal, operation);
  const commitment = commandCommitment(command);
  const original = proposal.get(key)?.commitment;
  // A commitment is a digest of the command, so an equal one means that this is a retry.
  if (original === commitment) return undefined;
  if (original !== undefined)
    return reject("operation_conflict", { kind: "commitments", original, submitted: commitment });
  const binding = proposal.get(servingKey.binding);
  if (binding === undefined) return reject("not_published");
  const ownSlots = proposal.slots.filter((slot) => slot.principal === principal);
  const rejected =
    checkBinding(binding, command, proposal.now) ??
    checkLimit("quota_exceeded", ownSlots.length, policy.activeLimit) ??
    checkLimit("service_busy", proposal.slots.length, binding.activeLimit);
  if (rejected !== undefined) return rejected;

  const [target, correlation, { service }] = [binding.application, input.position, proposal.configuration];
  proposal.slots.push({ service, target, principal, operation, correlation, codec, revision, deadline, payload });
  proposal.put(key, {
    operation,
    target,
    bindingRevision: revision,
    codec,
    policyRevision: policy.revision,
    commitment,
    deadline,
    correlation,
    phase: "pending",
    resolution: undefined,
    replyBytes: undefined,
    result: "",
  });
  return undefined;
}

function checkBinding(binding: Binding, { revision, codec, deadline }: CommandOf<"submit">, now: number): Result {
  const { maxWaitMs } = binding;
  const revisions = { kind: "revision", expected: revision, current: binding.revision } as const;
  if (binding.retired) return reject("not_published", revisions);
  if (revision !== binding.revision) return reject("revision_mismatch", revisions);
  if (codec !== binding.codec)
    return reject("codec_mismatch", { kind: "codec", bound: binding.codec, submitted: codec });
  if (deadline > now && deadline <= now + maxWaitMs) return undefined;
  return reject("deadline_out_of_range", { kind: "deadline", deadline, now, maxWaitMs });
}

function checkLimit(reason: RejectionReason, count: number, limit: number): Result {
  return count < limit ? undefined : reject(reason, { kind: "active", count, limit });
}

function checkRevision(expected: number, current = 0): Result {
  return expected === current ? undefined : reject("revision_mismatch", { kind: "revision", expected, current });
}

function slotOf({ slots }: Proposal, principal: number, operation: number): Invocation | undefined {
  return slots.find((slot) => slot.principal === principal && slot.operation === operation);
}

/** Cancelling an operation that has ended changes nothing. */
function cancel(proposal: Proposal, { origin, position }: Input, { operation }: CommandOf<"cancel">): Result {
  if (proposal.get(servingKey.operation(origin.principal, operation)) === undefined) return reject("unknown_operation");
  const slot = slotOf(proposal, origin.principal, operation);
  if (slot === undefined) return undefined;
  proposal.cancelled.push(slot);
  return endWait(proposal, slot, { phase: "cancelled", resolution: position });
}

function resolveWait(proposal: Proposal, { origin, position }: Input, command: CommandOf<"reply" | "timeout">): Result {
  const slot = slotOf(proposal, command.principal, command.operation);
  if (slot === undefined) return reject("wait_closed");
  const { target, correlation, deadline } = slot;
  if (command.correlation !== correlation || (command.kind === "reply" && origin.principal !== target)) {
    return reject("wait_mismatch", { kind: "wait", target, correlation });
  }
  if (command.kind === "reply") {
    const { replyBytes, result } = command;
    const phase = replyBytes > MAX_PAYLOAD_BYTES ? "failed" : "completed";
    return endWait(proposal, slot, { phase, resolution: position, replyBytes, result });
  }
  if (command.observedAt >= deadline) return endWait(proposal, slot, { phase: "timed_out", resolution: position });
  return reject("wait_mismatch", { kind: "deadline", deadline, now: command.observedAt, maxWaitMs: undefined });
}

function endWait(proposal: Proposal, slot: Invocation, outcome: Partial<Operation>): undefined {
  const key = servingKey.operation(slot.principal, slot.operation);
  const pending = proposal.get(key);
  if (pending?.phase !== "pending")
    throw new TypeError(`the slot of input ${slot.correlation} has no pending operation`);
  proposal.put(key, { ...pending, ...outcome });
  proposal.slots.splice(proposal.slots.indexOf(slot), 1);
}

function changeBinding(proposal: Proposal, command: CommandOf<"publish" | "retire">): Result {
  const current = proposal.get(servingKey.binding);
  const rejected = checkRevision(command.expectedRevision, current?.revision);
  const source = command.kind === "publish" ? command : current;
  if (rejected !== undefined || source === undefined) return rejected ?? reject("not_published");
  const { application, codec, profile, activeLimit, maxWaitMs } = source;
  const revision = command.expectedRevision + 1;
  const binding = { revision, retired: command.kind === "retire", application, codec, profile, activeLimit, maxWaitMs };
  proposal.put(servingKey.binding, binding);
  proposal.put(servingKey.revision(revision), binding);
  return undefined;
}

function changePolicy(proposal: Proposal, change: CommandOf<"policy">): Result {
  const key = servingKey.policy(change.principal);
  const current = proposal.get(key);
  const rejected = checkRevision(change.expectedRevision, current?.revision);
  if (rejected !== undefined) return rejected;
  proposal.put(key, nextPolicy(current, change));
  return undefined;
}

/** A policy is one caller's key and permissions. A different credential starts a new epoch. */
export function nextPolicy(current: Policy | undefined, change: CommandOf<"policy">): Policy {
  const { expectedRevision, command, read, activeLimit, credential } = change;
  const isSameCredential =
    current?.credential.publicKey === credential.publicKey &&
    current.credential.lifecycleUid === credential.lifecycleUid &&
    current.credential.processEpoch === credential.processEpoch;
  const { epoch, previousKey } = isSameCredential
    ? current
    : { epoch: (current?.epoch ?? 0) + 1, previousKey: current?.credential.publicKey };
  return { revision: expectedRevision + 1, command, read, activeLimit, credential, epoch, previousKey };
}

/** Discards a finished operation's result. Its id and digest stay, so that it can never be admitted again. */
function expire(proposal: Proposal, { position }: Input, { principal, operation }: CommandOf<"expire">): Result {
  const key = servingKey.operation(principal, operation);
  const current = proposal.get(key);
  if (current === undefined) return reject("unknown_operation");
  if (current.phase === "pending") return reject("operation_pending");
  proposal.put(key, { ...current, phase: "expired", resolution: position, replyBytes: undefined, result: "" });
  return undefined;
}
