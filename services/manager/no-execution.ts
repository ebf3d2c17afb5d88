/** The operations of a manager with `execution: none` (§9). It reads no persona, resolves no path and starts nothing. */
import { CotalError, ErrorCode, Outcome } from "../../shared/core/contract/errors.ts";
import { type HostApi, OPERATION_NAMES, type Operation } from "./host-api.ts";

const NO_EXECUTION = "ai.cotal.manager.no-execution";

export const isNoExecution = ({ details }: CotalError): boolean => details.some(({ kind }) => kind === NO_EXECUTION);

export function refuseExecution(): never {
  throw new CotalError(ErrorCode.FailedPrecondition, "this manager runs no agents", {
    outcome: Outcome.NotExecuted,
    next: "start a manager on your own machine with cotal manager",
    details: [{ kind: NO_EXECUTION }],
  });
}

export function operationsWithoutExecution(instanceId: string): HostApi {
  const refusals = Object.fromEntries(OPERATION_NAMES.map((name) => [name, refuseExecution]));
  return {
    ...(refusals as Record<Operation, () => never>),
    find: () => null,
    list: () => [],
    personas: () => [],
    repositories: () => [],
    status: () => ({ instanceId, execution: "none", capacity: 0, agents: 0, states: {}, brokenPersonas: 0 }),
  };
}
