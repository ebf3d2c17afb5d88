/**
 * Runs the operations of `../host-api.ts` on any manager: directly on this one, and with the `peer` command on others.
 */
import { addBuiltinEndpoint, builtinDigests } from "../../../shared/client/rpc/builtin-digests.ts";
import { resultOf } from "../../../shared/client/rpc/caller.ts";
import type { Rail } from "../../../shared/client/rpc/rail.ts";
import { PeerAnswer } from "../../../shared/protocol/api/manager-shapes.ts";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../../shared/protocol/base/errors.ts";
import { EndpointName, Route } from "../../../shared/protocol/endpoint/grammar.ts";
import { type HostApi, type HostArgs, type HostResult, type Operation, WAIT_MS, parseHostResult } from "../host-api.ts";
import type { HostContext } from "../host/context.ts";
import { MANAGER_CLUSTER } from "../../../shared/protocol/api/manager-contract.ts";

export type Gathered<T> = {
  readonly answers: { readonly manager: string; readonly result: T }[];
  readonly failures: { readonly manager: string; readonly error: CotalError }[];
};

export type Fleet = {
  readonly call: <N extends Operation>(manager: string, operation: N, args: HostArgs<N>) => Promise<HostResult<N>>;
  /** Calls every manager that is running or has agents, or only the one given. */
  readonly gather: <N extends Operation>(
    operation: N,
    args: HostArgs<N>,
    only?: string,
  ) => Promise<Gathered<HostResult<N>>>;
};

const REPLY_MS = 4000;
const WAITING_OPERATIONS: readonly Operation[] = ["launch", "control", "membership", "despawn", "turn", "attach"];

export function createFleet({ executor, state, closing }: HostContext, local: HostApi, rail: Rail): Fleet {
  addBuiltinEndpoint(EndpointName.Manager, MANAGER_CLUSTER);
  const self = executor.instanceId;
  const call: Fleet["call"] = async (manager, operation, args) => {
    closing.throwIfAborted();
    if (manager === self) return local[operation](args);
    const address = {
      route: Route.Inst,
      endpoint: EndpointName.Manager,
      instanceId: manager,
      command: "peer",
    } as const;
    const digests = builtinDigests(address.endpoint, address.command);
    const deadlineMs = REPLY_MS + (WAITING_OPERATIONS.includes(operation) ? WAIT_MS : 0);
    const response = await rail
      .ask({ address, args: { operation, args }, ...(digests && { digests }) }, deadlineMs)
      .catch((thrown: unknown) => {
        throw noAnswerError(manager, toCotalError(thrown));
      });
    return parseHostResult(operation, PeerAnswer.parse(resultOf(response).data).result);
  };
  return {
    call,
    gather: async <N extends Operation>(operation: N, args: HostArgs<N>, only?: string) => {
      const [registered, names] = await Promise.all([state.managers(), state.heldNames()]);
      const required = only === undefined ? [self, ...names.map(({ manager }) => manager)] : [only];
      const managers = only === undefined ? [...new Set([...required, ...registered])] : required;
      const gathered: Gathered<HostResult<N>> = { answers: [], failures: [] };
      const ask = (manager: string): Promise<unknown> =>
        call(manager, operation, args).then(
          (result) => gathered.answers.push({ manager, result }),
          (thrown: unknown) => gathered.failures.push({ manager, error: toCotalError(thrown) }),
        );
      await Promise.all(managers.map(ask));
      // A killed manager stays registered. If it has no agents, the result is complete without it, so ignore it.
      const failures = gathered.failures.filter(
        (failure) => !isNotRunning(failure) || required.includes(failure.manager),
      );
      return { answers: gathered.answers, failures };
    },
  };
}

const isNotRunning = ({ error }: { readonly error: CotalError }): boolean =>
  error.code === ErrorCode.Unavailable && error.outcome === Outcome.NotExecuted;

function noAnswerError(manager: string, cause: CotalError): CotalError {
  return new CotalError(ErrorCode.Unavailable, `manager ${manager} did not answer`, {
    outcome: cause.outcome ?? Outcome.Unknown,
    next: "start that manager; if it is gone for good, remove its agents with cotal despawn --force",
    cause,
  });
}
