/**
 * Calls any endpoint using its published contract (§13.5).
 *
 * Invariants
 * 1. Every command except `describe` carries the digests of fetched and verified schemas. Arguments are validated
 *    before sending, and replies before returning (`payloads.ts`).
 * 2. A rejected reply keeps its outcome: data that fails validation still came from a handler that ran.
 * 3. Retries are opt-in and follow `retry.ts`. The exception is an error which proves that nothing ran and suggests a
 *    stale cache (a changed contract or incarnation, or arguments that fail the cached schema). The client then
 *    resolves the command again and retries once.
 * 4. A peer that advertises no protocol version cannot be targeted (§6).
 */
import { type RetryClock, SYSTEM_CLOCK } from "../../core/async/retry.ts";
import { timerDelay } from "../../core/async/wait.ts";
import { CotalError, ErrorCode, Outcome, badRequest, notExecuted } from "../../core/contract/errors.ts";
import { type Principal, dotForm, isLifecycleUid } from "../../core/contract/principals.ts";
import { type Validators, createValidators } from "../contract/schema/validators.ts";
import {
  type Bind,
  DEFAULT_DEADLINE_MS,
  DeliveryClass,
  type TraceContext,
  traceOf,
} from "../contract/wire/envelope.ts";
import { DetailKind } from "../contract/wire/error-codes.ts";
import { DESCRIBE, Route, isCoreEndpoint } from "../contract/wire/grammar.ts";
import type { RouteTo } from "../contract/wire/request-subject.ts";
import { createArtifacts } from "./artifacts.ts";
import { askBound } from "./bound-call.ts";
import { type Call, type CallResult, callOn, resultOf } from "./caller.ts";
import { type CallTarget, encodeTarget } from "./call-target.ts";
import { checkArgs, replyViolation } from "./payloads.ts";
import type { RequestTransport } from "./transport.ts";
import { type TransportRequest, checkDeadline } from "./request.ts";
import { readEndpoints, readInstances, assertSameProtocol } from "./registry.ts";
import {
  type DescribedEndpoint,
  type ResolverOptions,
  type VerifiedCommand,
  createResolver,
  notSentInTime,
} from "./resolve.ts";
import { mayRetryCall, withRetries } from "./retry.ts";
import { type Scattered, snapshotInstances, requireRegistry, scatter } from "./scatter.ts";
import type { ListedEndpoint } from "../contract/registry.ts";
import type { MadeForOption } from "../contract/wire/made-for.ts";

export type EndpointClientOptions = {
  readonly transport: RequestTransport;
  /** Used for registry and artifact reads. Defaults to a caller on `transport`. */
  readonly reads?: Call;
  /** Looks up a peer's presence record (§6). Returns `undefined` for an unknown peer. */
  readonly peer?: (target: Principal) => Promise<{ readonly protocolVersion?: string } | undefined>;
  /** Replaces calling the endpoint's `describe`. */
  readonly describe?: ResolverOptions["describe"];
  readonly validators?: Validators;
  readonly verified?: ResolverOptions["verified"];
  readonly clock?: Partial<RetryClock>;
};

/** Options of `session.endpoints.call` and `cast`. */
export type CommandOptions = TraceContext &
  MadeForOption & {
    /** Total time allowed in milliseconds, including contract lookup and retries. */
    readonly deadlineMs?: number;
    /** 1 to 64 letters, digits, `_` or `-`. The handler can use it to recognise a repeated call. Default: a new id. */
    readonly requestId?: string;
    /** Authorization data, such as a capability handle. It can only narrow what your credential allows. */
    readonly auth?: string;
    /** The actor that a targeted command applies to. */
    readonly target?: CallTarget;
    /** The id of the instance to call. By default, any instance may handle the call. */
    readonly instance?: string;
    /**
     * Allows only this incarnation (instance and epoch) to run the command. `"described"` selects the one that answered
     * `describe`.
     */
    readonly bind?: Bind | "described";
  };

/** Retry options of `session.endpoints.call`. */
export type RepeatOptions = {
  /**
   * `true` retries transient failures until the deadline, and a `write` command only if it certainly did not run. `false`
   * fails at once if no instance is running. By default, a call waits for one, as when a service restarts.
   */
  readonly retry?: boolean;
  /** Timeout for each attempt in milliseconds. Applies only to `read` commands with `retry`. */
  readonly attemptMs?: number;
  /** Ends the waiting and retrying: the call fails with its last error. An attempt that has begun is not interrupted. */
  readonly signal?: AbortSignal | undefined;
};

/** Options of `session.endpoints.scatter`. */
export type ScatterOptions = Pick<CommandOptions, "deadlineMs" | keyof TraceContext | "target" | "madeFor"> & {
  /** How long to collect late replies after the deadline, in milliseconds. Default: 250. */
  readonly graceMs?: number;
};

/** `gone` means that the broker reported no responders. Anything else is inconclusive. */
export type Liveness = "gone" | "unproven";

/** Discovers and calls endpoints. Available as `session.endpoints`. */
export type EndpointClient = {
  /** Lists registered instances, optionally of one endpoint. */
  readonly endpoints: (endpoint?: string, deadlineMs?: number) => Promise<ListedEndpoint[]>;
  /** Fetches an endpoint's descriptor, which lists its commands. */
  readonly describe: (endpoint: string, deadlineMs?: number) => Promise<DescribedEndpoint>;
  /** Fetches and verifies a command's contract. */
  readonly resolve: (endpoint: string, command: string, deadlineMs?: number) => Promise<VerifiedCommand>;
  /** Calls a command on one instance and returns the validated reply. */
  readonly call: (
    endpoint: string,
    command: string,
    args: unknown,
    options?: CommandOptions & RepeatOptions,
  ) => Promise<CallResult>;
  /** Sends a command at most once, with no reply. Throws `permission-denied` if the broker rejects the publish. */
  readonly cast: (endpoint: string, command: string, args: unknown, options?: CommandOptions) => Promise<void>;
  /** Calls a command on every live instance and reports the result for each. */
  readonly scatter: (endpoint: string, command: string, args: unknown, options?: ScatterOptions) => Promise<Scattered>;
  /** Checks whether the broker has a subscriber for the instance. */
  readonly liveness: (endpoint: string, instance: string) => Promise<Liveness>;
};

const GRACE_MS = 250;
const READ_TIMEOUT_MS = 10_000;

export function createEndpointClient(options: EndpointClientOptions): EndpointClient {
  const { transport, reads = callOn(transport), validators = createValidators() } = options;
  const clock: RetryClock = { ...SYSTEM_CLOCK, ...options.clock };
  const resolver = createResolver({
    verified: options.verified,
    instancesOf: (endpoint) => readInstances(reads, endpoint),
    fetch: createArtifacts({ call: reads, deadlineMs: READ_TIMEOUT_MS }),
    describe: async (endpoint) => {
      const address = { route: Route.One, endpoint, command: DESCRIBE } as const;
      const response = await transport.ask({ address, args: undefined }, DEFAULT_DEADLINE_MS);
      return { data: resultOf(response).data, by: response.by };
    },
    ...(options.describe && { describe: options.describe }),
  });

  const resolve = async (endpoint: string, command: string, leftMs: number): Promise<VerifiedCommand> =>
    resolver.ready(endpoint, command) ?? resolver.command(endpoint, command, leftMs);

  /** Builds the request and runs every check that is possible before sending. */
  const prepare = async (
    endpoint: string,
    resolved: VerifiedCommand,
    to: RouteTo,
    args: unknown,
    { target, bind, requestId, auth, madeFor, ...trace }: CommandOptions,
  ): Promise<TransportRequest> => {
    const { command } = resolved;
    checkClass(endpoint, resolved);
    const addressed = encodeTarget(command, target);
    if (addressed.who !== undefined) await checkPeer(options, addressed.who);
    return {
      address: {
        endpoint,
        command: command.name,
        ...to,
        ...(addressed.block === undefined ? {} : { target: addressed.block }),
      },
      digests: { inputDigest: command.inputDigest, outputDigest: command.outputDigest },
      args: checkArgs(validators, resolved, args, `${endpoint} ${command.name}`),
      ...(addressed.body === undefined ? {} : { target: addressed.body }),
      ...(bind === undefined ? {} : { bind: bind === "described" ? resolved.by : bind }),
      correlation: traceOf(trace),
      madeFor,
      ...(auth === undefined ? {} : { auth }),
      ...(requestId === undefined ? {} : { id: requestId }),
    };
  };

  const client: EndpointClient = {
    endpoints: (endpoint, deadlineMs = READ_TIMEOUT_MS) => readEndpoints(reads, deadlineMs, endpoint),
    describe: (endpoint, deadlineMs = DEFAULT_DEADLINE_MS) => resolver.describe(endpoint, deadlineMs),
    resolve: (endpoint, command, deadlineMs = DEFAULT_DEADLINE_MS) => resolve(endpoint, command, deadlineMs),
    call: async (endpoint, command, args, callOptions = {}) => {
      const { deadlineMs = DEFAULT_DEADLINE_MS, retry = false, attemptMs, signal } = callOptions;
      checkDeadline(deadlineMs);
      let resolved: VerifiedCommand | undefined;
      let refreshed = false;
      let wasSent = false;
      const callOnce = async (leftMs: number): Promise<CallResult> => {
        const deadline = clock.now() + leftMs;
        const contract = resolver.ready(endpoint, command) ?? (await resolver.command(endpoint, command, leftMs));
        assertSameCommand(resolved, contract, `${endpoint} ${command}`);
        resolved = contract;
        const prepared = await prepare(endpoint, contract, routeTo(callOptions), args, callOptions);
        const mayBeWithdrawn = contract.command.effect === "write" && !isCoreEndpoint(endpoint);
        const request = mayBeWithdrawn ? { ...prepared, describedRevision: contract.registrationRevision } : prepared;
        // A request that is sent without time for a reply would end with an unknown outcome.
        if (clock.now() > deadline) throw notSentInTime(`the contract lookup for ${endpoint} ${command}`, deadlineMs);
        const left = Math.max(1, Math.floor(deadline - clock.now()));
        const hasAttemptTimeout = retry && attemptMs !== undefined && contract.command.effect === "read";
        const waitMs = hasAttemptTimeout ? Math.min(left, attemptMs) : left;
        const { hasSeveralRevisions } = contract;
        wasSent = true;
        const response = await (request.bind || hasSeveralRevisions
          ? askBound(transport, request, waitMs, hasSeveralRevisions)
          : transport.ask(request, waitMs));
        const result = resultOf(response);
        const error = replyViolation(validators, contract, result.data, `${endpoint} ${command}`);
        if (error !== undefined) throw error;
        return result;
      };
      const attempt = async (leftMs: number): Promise<CallResult> => {
        const deadline = clock.now() + leftMs;
        const wasCached = resolver.cachedRevision(endpoint) !== undefined;
        try {
          return await callOnce(leftMs);
        } catch (thrown) {
          if (refreshed || resolved === undefined || !suggestsStaleCache(thrown, callOptions, wasCached || !wasSent))
            throw thrown;
          refreshed = true;
          resolver.forget(endpoint);
          return callOnce(Math.max(1, Math.floor(deadline - clock.now())));
        }
      };
      return withRetries(clock, {
        deadlineMs,
        shouldRetry: (error) => retry && mayRetryCall(error, resolved?.command.effect),
        attempt,
        signal,
      });
    },
    cast: async (endpoint, command, args, callOptions = {}) => {
      const { deadlineMs = DEFAULT_DEADLINE_MS } = callOptions;
      checkDeadline(deadlineMs);
      const deadline = clock.now() + deadlineMs;
      const resolved = await resolve(endpoint, command, deadlineMs);
      const request = await prepare(endpoint, resolved, routeTo(callOptions), args, callOptions);
      await transport.cast(request, Math.max(1, Math.floor(deadline - clock.now())));
    },
    scatter: async (endpoint, command, args, callOptions = {}) => {
      const { deadlineMs = DEFAULT_DEADLINE_MS, graceMs = GRACE_MS } = callOptions;
      checkDeadline(deadlineMs);
      const deadline = clock.now() + deadlineMs;
      const left = (): number => Math.max(1, Math.floor(deadline - clock.now()));
      const entries = await requireRegistry(endpoint, client.endpoints(endpoint, left()));
      const expected = snapshotInstances(endpoint, entries);
      assertSameProtocol(entries);
      const resolved = await resolve(endpoint, command, left());
      const request = await prepare(endpoint, resolved, { route: Route.All }, args, callOptions);
      return scatter({
        transport,
        request,
        expected,
        deadlineMs: left(),
        graceMs: timerDelay(graceMs),
        registry: () => client.endpoints(endpoint, READ_TIMEOUT_MS),
        check: (data) => replyViolation(validators, resolved, data, `${endpoint} ${command}`),
      });
    },
    liveness: async (endpoint, instance) => {
      let verdict: Liveness = "unproven";
      const address = { route: Route.Inst, endpoint, instanceId: instanceOf(instance), command: DESCRIBE } as const;
      await transport.cast({ address, args: undefined }, READ_TIMEOUT_MS, () => {
        verdict = "gone";
      });
      return verdict;
    },
  };
  return client;
}

function routeTo({ instance }: CommandOptions): RouteTo {
  return instance === undefined ? { route: Route.One } : { route: Route.Inst, instanceId: instanceOf(instance) };
}

function instanceOf(text: string): string {
  if (isLifecycleUid(text)) return text;
  throw badRequest(
    "an instance id must be 26 to 32 characters from a-z and 0-9",
    "run cotal endpoints to list instances",
  );
}

/** Rejects `journal` commands, which must be stored in a stream instead of being sent directly (§13.5). */
function checkClass(endpoint: string, { command }: VerifiedCommand): void {
  if (command.class === DeliveryClass.Ephemeral) return;
  throw new CotalError(ErrorCode.ClassMismatch, `${endpoint} ${command.name} has the delivery class ${command.class}`, {
    outcome: Outcome.NotExecuted,
    next: "commands of this class must be submitted: use cotal submit or session.submit",
  });
}

async function checkPeer({ peer }: EndpointClientOptions, target: Principal): Promise<void> {
  const presence = await peer?.(target);
  if (presence === undefined || presence.protocolVersion !== undefined) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `cannot target ${dotForm(target)}: it advertises no protocol version, so it predates endpoints`,
    "restart it with a current version",
  );
}

/** Whether the error proves that nothing ran and suggests that the cached contract is stale. */
function suggestsStaleCache(thrown: unknown, { bind }: CommandOptions, schemaMayBeOld: boolean): boolean {
  if (!(thrown instanceof CotalError) || thrown.outcome !== Outcome.NotExecuted) return false;
  if (thrown.code === ErrorCode.ContractMismatch) return true;
  // Arguments that fail the cached schema may be valid under a newer contract.
  if (thrown.code === ErrorCode.BadRequest && schemaMayBeOld) return true;
  return bind === "described" && thrown.details.some(({ kind }) => kind === DetailKind.BindRefused);
}

/** Throws if, since the last attempt, the command moved to another cluster or changed between read and write. */
function assertSameCommand(before: VerifiedCommand | undefined, now: VerifiedCommand, label: string): void {
  if (before === undefined || before === now) return;
  if (before.command.cluster === now.command.cluster && before.command.effect === now.command.effect) return;
  throw new CotalError(ErrorCode.ContractMismatch, `the definition of ${label} changed during the call`, {
    outcome: Outcome.NotExecuted,
    next: "describe the endpoint, and call again if the command still does what you need",
  });
}
