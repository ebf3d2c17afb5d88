/**
 * Checks that a request's body and subject agree on its target, the actor that the command acts on (§13.2, §13.3).
 *
 * Invariants
 * 1. An unexpected target is rejected, never ignored.
 * 2. The subject is authoritative. If it names only the target's owner, the body adds the actor and UID. Whether that
 *    lifecycle is still current is checked later, just before the command runs.
 */
import { ErrorCode, badRequest } from "../../../core/contract/errors.ts";
import { type CommandContract, rejectBeforeExecution } from "./check-contract.ts";
import { BodyTarget } from "./envelope.ts";
import { AuthzMode, type TargetBlock, namesOneLifecycle } from "./modes.ts";
import type { CallTail } from "./rails.ts";
import type { RequestFrame } from "./read-envelope.ts";

type TargetedSubject = Omit<CallTail, "nonce"> & { readonly target?: TargetBlock };

/** The target that the handler has to resolve; `undefined` for an untargeted command. */
export function checkTarget(
  subject: TargetedSubject,
  request: RequestFrame,
  contract: CommandContract,
): BodyTarget | undefined {
  const subjectTarget = subject.target;
  const mode = subjectTarget?.mode;
  const isModeAllowed = mode === undefined ? contract.modes.length === 0 : contract.modes.includes(mode);
  if (!isModeAllowed) mismatch(`the command takes ${contract.modes.join(", ") || "no target"}`);
  if (subjectTarget === undefined || subjectTarget.mode === AuthzMode.Self) {
    if (request.target !== undefined) mismatch("the body names a target, but the subject does not allow one");
    // In `self` mode the target is the caller, whom the broker has authenticated.
    return subjectTarget && { owner: subject.owner, actor: subject.actor, lifecycleUid: subject.uid };
  }
  if (request.target === undefined) mismatch("the body names no target");
  const target = readTarget(request.target);
  if (target.owner !== subjectTarget.owner) mismatch("target.owner does not match the subject");
  if (
    namesOneLifecycle(subjectTarget) &&
    (target.actor !== subjectTarget.actor || target.lifecycleUid !== subjectTarget.uid)
  ) {
    mismatch("the target does not match the subject");
  }
  return target;
}

function readTarget(value: unknown): BodyTarget {
  const parsed = BodyTarget.safeParse(value);
  if (parsed.success) return parsed.data;
  const issue = parsed.error.issues[0];
  throw badRequest(`target.${issue?.path.join(".") ?? ""} ${issue?.message ?? ""}`.trim());
}

function mismatch(message: string): never {
  return rejectBeforeExecution(ErrorCode.TargetMismatch, message);
}
