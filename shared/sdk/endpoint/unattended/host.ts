/**
 * Hosts an unattended service: a user-owned service that has no hosting actor, and renews its own tokens over HTTP.
 *
 * Invariants
 * 1. Its one connection serves, and asks the space about callers, targets and requesters. A renewal hands that connection over.
 * 2. The host stops once it is revoked or replaced, or the auth service says that it no longer has the routes. Other failures are retried.
 */
import { randomBytes } from "node:crypto";
import { backoffDelay } from "../../../core/async/backoff.ts";
import { retry } from "../../../core/async/retry.ts";
import { pause, waitAtMost } from "../../../core/async/wait.ts";
import { watchDenials } from "../../../core/broker/connection/denials.ts";
import { createLostConnections } from "../../../core/broker/lost-connections.ts";
import { inboxPrefix } from "../../../core/contract/broker-subjects.ts";
import { type CotalError, ErrorCode, badRequest, notExecuted, toCotalError } from "../../../core/contract/errors.ts";
import { connId, generateNonce, principal } from "../../../core/contract/principals.ts";
import { activeTracer } from "../../../core/tracing/tracer.ts";
import { type Call, createCaller } from "../../../endpoints/client/caller.ts";
import type { Contract } from "../../../endpoints/contract/schema/contract.ts";
import type { InquiryAnswer } from "../../../endpoints/contract/wire/inquiry.ts";
import { CallMemory } from "../../../endpoints/server/call-memory.ts";
import { hidingExceptions } from "../../../endpoints/server/exceptions.ts";
import { retryAfterMs } from "../../../identity/client/exchange.ts";
import type { UserCredentials } from "../../../identity/client/identity.ts";
import { chooseSignIn, resolveSpace } from "../../../identity/client/user-identity.ts";
import { type SessionOptions, resolveTarget } from "../../session/options.ts";
import { createEmit } from "../events.ts";
import type { Host, HostedEndpoint } from "../host-types.ts";
import { type Incarnation, openIncarnation, retryRejectedLogin } from "../incarnation.ts";
import { BACKOFF, DEFAULT_LIMITS, STARTUP_WAIT_MS, renewalDelayMs } from "../host-defaults.ts";
import { defaultTargetCheck } from "../target-check.ts";
import { callerChecks } from "../user-service.ts";
import { Registration, type RegistrationOptions, type Tokens } from "./registration.ts";
import { confirmingRequesters } from "../../../requests/client/requester.ts";

/** Two processes with one state file are one instance, so neither can say that a request has not run. */
class SharedCallMemory extends CallMemory {
  override async answer(...inquiry: Parameters<CallMemory["answer"]>): Promise<InquiryAnswer> {
    const answer = await super.answer(...inquiry);
    return answer.state === "no-record" ? { ...answer, coversMs: 0, refuses: false } : answer;
  }
}

export async function hostUnattended(
  options: SessionOptions,
  hosted: HostedEndpoint,
  contract: Contract,
  stateFile: string,
): Promise<Host> {
  const { endpoint, onTrouble: onFault = () => undefined } = hosted;
  if (hosted.instanceId !== undefined) throw badRequest("a service cannot choose its instanceId", "set service.name");
  const { signal } = options;
  const credentials = ownerCredentials(options);
  const retrying = retryingUntil(signal, hosted.onTrouble ?? printChanges(`the service ${endpoint} cannot start yet`));
  const registrationOptions = {
    ...hosted.service,
    stateFile,
    credentials,
    endpoint,
    contract,
    signal,
    retrying,
    onFault,
  };
  const { registration, tokens: firstTokens } = await Registration.open(registrationOptions);
  let tokens = firstTokens;
  const { space, instanceId, processEpoch: epoch, registrationRevision } = tokens.witness;
  const open = connector(options, hosted, contract, {
    tokens: () => tokens,
    current: () => current,
  });
  const status = (state: string) => ({ state, observedSpecRevision: registrationRevision });
  const openFirst = async (retries: number): Promise<Incarnation> => {
    if (retries > 0) tokens = await retrying(() => registration.renew());
    return open();
  };
  let current: Incarnation = await retryRejectedLogin(openFirst, onFault, signal);
  current.report(status("ready"));
  await current.connection.nc.flush().catch(() => undefined);

  const stopping = new AbortController();
  const closed = Promise.withResolvers<CotalError | undefined>();
  let shutdown: Promise<void> | undefined;
  const stop = (cause?: CotalError): Promise<void> =>
    (shutdown ??= (async () => {
      stopping.abort();
      await current.end(cause === undefined ? status("stopped") : undefined).catch(() => undefined);
      await activeTracer()?.flush();
      closed.resolve(cause);
    })());

  const renew = async (): Promise<void> => {
    tokens = await registration.renew();
    if (current.connection.nc.isClosed() && !stopping.signal.aborted) {
      const next = await open();
      if (stopping.signal.aborted) return next.end();
      const previous = current;
      current = next;
      void previous.end().catch((thrown: unknown) => onFault(toCotalError(thrown)));
    }
    if (!stopping.signal.aborted) current.report(status("ready"));
  };
  const renewUntilStopped = async (): Promise<void> => {
    const print = printChanges(`the service ${endpoint} cannot renew its tokens`);
    for (let failures = 0; ;) {
      // The connection closes once the broker keeps rejecting its token. A renewal then helps, or gives the reason.
      if (failures === 0) await waitAtMost(current.connection.closed, renewalDelayMs(tokens.lifeMs));
      else await pause(backoffDelay(BACKOFF, failures - 1), stopping.signal);
      if (stopping.signal.aborted) return;
      const error = await renew().then(() => undefined, toCotalError);
      failures = error === undefined ? 0 : failures + 1;
      if (error === undefined) continue;
      onFault(error);
      if (FATAL.includes(error.code)) return stop(error);
      if (hosted.onTrouble === undefined) print(error);
    }
  };
  void renewUntilStopped();

  const emit = createEmit({
    space,
    instance: { endpoint, instanceId, epoch },
    clusters: hosted.clusters,
    nc: () => current.connection.nc,
    stopping: stopping.signal,
  });
  return withoutActor({ instanceId, epoch, emit, closed: closed.promise, drain: () => stop() });
}

/** Without `onTrouble`, nothing else would show that the service waits. A repeated error is printed once. */
function printChanges(what: string): (error: CotalError) => void {
  let printed: string | undefined;
  return ({ message }) => {
    if (message !== printed) process.stderr.write(`cotal: ${what}: ${message}\n`);
    printed = message;
  };
}

/** A login that the broker rejects is `unauthenticated` too, so that code does not stop the host. */
const FATAL: readonly ErrorCode[] = [ErrorCode.Expired, ErrorCode.PermissionDenied, ErrorCode.Unimplemented];

function ownerCredentials(options: SessionOptions): UserCredentials {
  const { identity } = resolveTarget(options);
  const credentials = chooseSignIn(identity);
  if (credentials.kind === "user") return { ...credentials, space: resolveSpace(identity, credentials) };
  throw badRequest("service.stateFile needs the credentials of a user", "use signedIn, or omit service.stateFile");
}

/** Every request can be repeated, because its id is stored. */
function retryingUntil(
  signal: AbortSignal | undefined,
  onFault: (error: CotalError) => void,
): RegistrationOptions["retrying"] {
  return (run, isWaiting = false) => {
    const giveUpAt = isWaiting ? Infinity : performance.now() + STARTUP_WAIT_MS;
    const retryIf = (error: CotalError): boolean => {
      const isTemporary = error.code === ErrorCode.Unavailable || retryAfterMs(error) !== undefined;
      if (!isTemporary || performance.now() >= giveUpAt || signal?.aborted === true) return false;
      onFault(error);
      return true;
    };
    const delay = (attempt: number, error?: CotalError): number =>
      (error && retryAfterMs(error)) ?? backoffDelay(BACKOFF, attempt);
    return retry({ retryIf, delay, wakeSignal: signal, wrapsErrors: true }, run);
  };
}

type Latest = { readonly tokens: () => Tokens; readonly current: () => Incarnation };

/** Returns a function that opens a connection, and serves on it. */
function connector(options: SessionOptions, hosted: HostedEndpoint, contract: Contract, latest: Latest) {
  const { endpoint, onTrouble: onFault = () => undefined } = hosted;
  const { servers, tls } = resolveTarget(options);
  const { space, owner, actor, instanceId, processEpoch: epoch, registrationRevision } = latest.tokens().witness;
  const [memory, lost] = [new SharedCallMemory(), createLostConnections()];
  const authenticator = {
    jwt: () => latest.tokens().sentinel,
    token: () => latest.tokens().accessToken,
    expires: () => latest.tokens().accessExpiresAt,
  };
  return async (): Promise<Incarnation> => {
    const nonce = generateNonce(randomBytes);
    const inbox = inboxPrefix(instanceId, nonce);
    // A request can arrive before `openIncarnation` has returned the connection.
    const caller = Promise.withResolvers<Call>();
    const call: Call = async (...args) => (await caller.promise)(...args);
    const incarnation = await openIncarnation({
      lost,
      connectOptions: {
        servers,
        ...(tls === undefined ? {} : { tls }),
        name: connId(instanceId, nonce),
        inboxPrefix: inbox,
        authenticator,
        onStatus: (event) => {
          if (event.type === "unrenewed") onFault(event.error);
        },
      },
      serve: {
        space,
        endpoint,
        instanceId,
        epoch,
        contract,
        memory,
        handlers: hosted.handlers,
        callerErrorOf: hidingExceptions(hosted.onTrouble),
        replacement: () => latest.current().connection.nc,
        registrationRevision: () => registrationRevision,
        publicDescriptor: hosted.publicDescriptor ?? false,
        describe: hosted.describe,
        checkTarget: hosted.checkTarget ?? defaultTargetCheck({ call, me: { mode: "auth" } }, endpoint, onFault),
        confirmRequester: confirmingRequesters(call, onFault),
        ...callerChecks({ call }, hosted, contract, instanceId),
        concurrency: hosted.concurrency ?? DEFAULT_LIMITS.concurrency,
        perCaller: hosted.perCaller ?? DEFAULT_LIMITS.perCaller,
        onServed: hosted.onServed ?? (() => undefined),
        now: () => performance.now(),
      },
    });
    const { nc } = incarnation.connection;
    const me = { principal: principal(owner, actor), uid: instanceId };
    const denials = watchDenials(nc);
    caller.resolve(
      createCaller({ nc, space, caller: me, name: actor, inboxPrefix: inbox, denials, random: randomBytes }),
    );
    return incarnation;
  };
}

const ACTOR_PARTS = ["session", "checkpoints", "records"] as const;

/** The parts that need an actor throw when they are read. They are not enumerable, so that the host can be logged. */
function withoutActor(host: Omit<Host, (typeof ACTOR_PARTS)[number]>): Host {
  for (const part of ACTOR_PARTS) {
    Object.defineProperty(host, part, {
      get: () => {
        const next = "open a session with connect, or omit service.stateFile";
        throw notExecuted(ErrorCode.FailedPrecondition, `an unattended service has no actor, and so no ${part}`, next);
      },
    });
  }
  return host as Host;
}
