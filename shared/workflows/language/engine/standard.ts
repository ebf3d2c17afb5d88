/** The rules for effects that only the standard language has. */
import { isObject } from "../../../core/contract/json.ts";
import type { AgentHandle, EffectInputs, JournalEntry } from "../types.ts";
import { type Completion, failure } from "./outcomes.ts";
import type { Step } from "./step.ts";

/** The standard's own effects. Those under `cotal` fail in the same way in both languages. */
const EFFECTS = new Set("spawn participant turn ask checkpoint sleep wait notify monitor conclave".split(" "));
const FAULT_KINDS = new Set(["handler-fault", "scope-fault", "host"]);

const permitEnd = ({ branch, input }: Step): number =>
  branch.walk.agents.spawnOf(input["agent"] as string)?.expiresAt ?? Infinity;

/** Returns the `expiresAt` of a new attempt that starts at this time. */
export function expiryOf({ kind, input, entry }: Step, startedAt: number): number | undefined {
  const { deadline, permits } = input as Partial<EffectInputs["ask"] & EffectInputs["spawn"]>;
  if (kind === "spawn" && permits?.wallClock !== undefined) return startedAt + permits.wallClock;
  if (kind !== "ask" || deadline === undefined) return undefined;
  return (entry?.state === "pending" ? entry.expiresAt : undefined) ?? startedAt + deadline;
}

/** Fails a new turn whose deadline lies beyond the agent's `wallClock` permit. */
export function checkWallClock(step: Step): Completion | undefined {
  if (step.now() + Number(step.input["deadline"] ?? 0) <= permitEnd(step)) return undefined;
  return failure("L4001", "the agent's `wallClock` permit ends before this step can", "permit-wall-clock");
}

export function checkWorktreeIsFree({ branch: { walk } }: Step, worktree: string): Completion | undefined {
  const isUsed =
    walk.agents.spawningIn.has(worktree) ||
    walk.agents.living().some(({ result }) => (result as AgentHandle).worktree === worktree);
  return isUsed ? failure("L4008", `another agent of this run has the worktree ${worktree}`) : undefined;
}

/** Gives a failure the code and kind that it has in the standard. */
export function toStandardOutcome(step: Step, outcome: Completion): Completion {
  if (outcome.status === "ok" || !EFFECTS.has(step.kind)) return outcome;
  const { code, kind, detail } = outcome.error;
  const as = (fields: object): Completion => ({ ...outcome, error: { ...outcome.error, ...fields } });
  if (code === "L4003" && step.kind === "ask") return as({ code: "L4006", kind: "ask-deadline" });
  if (code === "L4001")
    return as({ kind: (outcome.endedAt ?? step.now()) >= permitEnd(step) ? "permit-wall-clock" : "permit-turns" });
  if (code === "L3041") return as({ code: "L4000", kind: "handler-fault" });
  if (code !== "L4000" || FAULT_KINDS.has(kind)) return outcome;
  return as({ kind: "handler-fault", detail: { ...(isObject(detail) && detail), cause: kind } });
}

/** Notes an agent that has finished a turn, or that has ended, so that another may be spawned in its worktree. */
export function agentFieldsOf(
  { kind, input }: Step,
  outcome: Completion,
): Pick<JournalEntry, "endedAgent" | "repliedAgent"> {
  const { agent, event } = input as Partial<EffectInputs["turn"] & EffectInputs["wait"]>;
  if (outcome.status === "ok" && kind === "turn" && agent !== undefined) return { repliedAgent: agent };
  if (outcome.status === "ok" && event?.event === "down" && outcome.result !== null) return { endedAgent: event.agent };
  const hasEnded = outcome.status === "ok" ? kind === "despawn" : outcome.error.code === "L4002";
  return hasEnded && agent !== undefined ? { endedAgent: agent } : {};
}
