/** A manager that runs no agents (§9). It reads no persona file, resolves no path and starts nothing. */
import { CotalError, ErrorCode, Outcome } from "../../shared/core/contract/errors.ts";
import type { HandlerTable } from "../../shared/endpoints/server/handlers.ts";
import type { HostApi, Operation } from "./host-api.ts";
import type { OperationTable } from "./operation-table.ts";

const NO_EXECUTION = "ai.cotal.manager.no-execution";

export const isNoExecution = ({ details }: CotalError): boolean => details.some(({ kind }) => kind === NO_EXECUTION);

export function refuseExecution(): never {
  throw new CotalError(ErrorCode.FailedPrecondition, "this manager runs no agents", {
    outcome: Outcome.NotExecuted,
    next: "start a manager on your own machine with cotal manager",
    details: [{ kind: NO_EXECUTION }],
  });
}

export function operationsWithoutExecution(table: OperationTable, instanceId: string): HostApi {
  const refusals = Object.fromEntries(table.names.map((name) => [name, refuseExecution]));
  return {
    ...(refusals as Record<Operation, () => never>),
    find: () => null,
    list: () => [],
    erase: () => ({ agents: [], approvals: [], removed: { transcriptEntries: 0, agentFiles: 0 }, remaining: [] }),
    personas: () => [],
    ...table.addedWithoutExecution,
    status: () => ({ instanceId, execution: "none", capacity: 0, agents: 0, states: {}, brokenPersonas: 0 }),
  };
}

/** Reads, and the commands that other managers depend on. Any other command, also a future one, is refused. */
const ANSWERED_WITHOUT_FORWARDING: ReadonlySet<string> = new Set([
  "status",
  "slots",
  "ps",
  "personas",
  "peer",
  "relay",
  "remote-list",
  "remote-remove",
  "agent-erase",
]);

/** For `execution: none`: refuses launches and other work on agents, instead of forwarding them. */
export function withoutForwarding(handlers: HandlerTable): HandlerTable {
  return Object.fromEntries(
    Object.entries(handlers).map(([name, handler]) => [
      name,
      ANSWERED_WITHOUT_FORWARDING.has(name) ? handler : refuseExecution,
    ]),
  );
}
