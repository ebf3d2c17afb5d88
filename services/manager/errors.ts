/** Errors that several parts of the manager throw or recognise. */
import { AGENT_FAILURE, type AgentFailure } from "../../shared/agents/contract/manager-shapes.ts";
import { CotalError, ErrorCode, isUnreachable, notExecuted } from "../../shared/core/contract/errors.ts";
import type { Failure } from "./runner/control/protocol.ts";
import { isOverQuota } from "../../shared/daemon/retention.ts";

/** The error with which a spawn, turn or ask ends. Its detail makes `isTransient` false, whatever its code. */
export function agentError(
  reason: AgentFailure,
  { code, message, next }: Failure,
  more: CotalError["details"] = [],
): CotalError {
  const details = [{ kind: AGENT_FAILURE, reason }, ...more];
  return new CotalError(code, message, next === undefined ? { details } : { next, details });
}

export const agentDownError = (name: string, why: string): CotalError =>
  agentError("down", {
    code: ErrorCode.FailedPrecondition,
    message: `${name} has ended: ${why}`,
    next: "spawn it again",
  });

export const noAgentError = (name: string): CotalError =>
  agentError("down", {
    code: ErrorCode.NotFound,
    message: `no agent is named ${name}`,
    next: "list agents with cotal ps",
  });

export const shuttingDownError = (): CotalError =>
  notExecuted(ErrorCode.Unavailable, "the manager is shutting down", "retry when it has restarted");

/** Whether another service was down or busy, so that the same request may succeed later. */
export const isTransient = (thrown: unknown): boolean =>
  thrown instanceof CotalError &&
  (isUnreachable(thrown) || thrown.code === ErrorCode.ResourceExhausted) &&
  !isOverQuota(thrown) &&
  !thrown.details.some(({ kind }) => kind === AGENT_FAILURE);
