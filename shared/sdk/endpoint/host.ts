/**
 * Hosts a custom endpoint (§13.7): registers its contract, serves it and renews its credential.
 *
 * Invariants
 * 1. Only a registered contract is served.
 * 2. The serving key is generated here. Only its public half leaves the process.
 * 3. A renewal leaves no gap, because the serving connection is handed over. Only one that has closed is replaced.
 * 4. The host stops if another process takes over the instance or its permission is revoked. Other renewal failures are
 *    retried with backoff.
 */
import { randomBytes } from "node:crypto";
import { repeat, retry } from "../../core/async/retry.ts";
import { pollInterval } from "../../core/async/timings.ts";
import { backoffDelay } from "../../core/async/backoff.ts";
import { pause, waitAtMost } from "../../core/async/wait.ts";
import { type Session, type SessionOptions, connect } from "../index.ts";
import { resolveTarget } from "../session/options.ts";
import { resolveIdentity } from "../../identity/client/identity.ts";
import { inboxPrefix } from "../../core/contract/broker-subjects.ts";
import {
  type CotalError,
  ErrorCode,
  badRequest,
  isUnreachable,
  retryAfterOf,
  toCotalError,
} from "../../core/contract/errors.ts";
import { generateNonce } from "../../core/contract/principals.ts";
import type { Contract } from "../../endpoints/contract/schema/contract.ts";
import type { ServeCredential } from "../../spaces/contract/provisioner-shapes.ts";
import { createExecutor } from "../../actions/server/executor.ts";
import { CallMemory } from "../../endpoints/server/call-memory.ts";
import { hidingExceptions } from "../../endpoints/server/exceptions.ts";
import { activeTracer, startTracing } from "../../core/tracing/tracer.ts";
import { newKey } from "../../core/keys/keys.ts";
import { createLostConnections } from "../../core/broker/lost-connections.ts";
import { BACKOFF, DEFAULT_LIMITS, STARTUP_WAIT_MS, renewalDelayMs } from "./host-defaults.ts";
import type { Host, HostedEndpoint } from "./host-types.ts";
import { hostUnattended } from "./unattended/host.ts";
import { type Incarnation, openIncarnation, retryRejectedLogin } from "./incarnation.ts";
import { defaultTargetCheck } from "./target-check.ts";
import { assertNoSessions, serveSessions } from "./sessions.ts";
import { trustedView } from "./trusted-view.ts";
import { createCheckpoints } from "../../checkpoints/client/checkpoints.ts";
import { compileUserContract } from "../../endpoints/server/user-schema/contract.ts";
import { createEmit } from "./events.ts";
import { openRecords } from "./records.ts";
import { anchorsOf } from "../../delegation/client/anchors.ts";
import { assertEnforceable, enforceTraits } from "../../delegation/governed/enforce.ts";
import { checkReceiptKey, receiptSigner } from "../../delegation/governed/receipts.ts";
import { type ApprovedService, awaitApproval, reportLostLogin } from "./user-service.ts";
import { type Call, callBuiltin } from "../../endpoints/client/caller.ts";
import { watchRestarts } from "../../endpoints/client/restart-wait.ts";
import { HANDLE_CHECK_CLUSTER, presentedOn } from "../../delegation/contract/commands.ts";
import type { Responder } from "../../endpoints/server/answer.ts";
import { PROVISIONER_CLUSTER } from "../../spaces/contract/provisioner.ts";
import { confirmingRequesters } from "../../requests/client/requester.ts";

/** Long enough for the provisioner to verify that a previous process has disconnected. */
const REGISTER_MS = 25_000;
/** How long `describe` waits for a restarting provisioner. Its caller waits 15 seconds by default. */
const LOOKUP_WAIT_MS = 12_000;
const RENEW_MS = 5_000;
const EPOCH_CHECK_MS = pollInterval(5000);

/**
 * Connects, registers the endpoint and resolves once it is serving. The actor needs the `serve` capability, unless
 * `hosted.service` is set.
 * @see docs/services/endpoints.md#serve-it
 */
export async function hostEndpoint(options: SessionOptions, hosted: HostedEndpoint): Promise<Host> {
  const contract = compileUserContract(hosted.clusters);
  assertEnforceable(contract, hosted);
  if (hosted.service !== undefined) assertNoSessions(contract);
  await startTracing(hosted.endpoint, (error) => hosted.onTrouble?.(error));
  if (hosted.service?.stateFile !== undefined)
    return hostUnattended(options, hosted, contract, hosted.service.stateFile);
  const onServiceEvent = hosted.service && reportLostLogin(hosted);
  const session = await connect({
    presence: false,
    ...options,
    onEvent: (event) => {
      onServiceEvent?.(event);
      options.onEvent?.(event);
    },
  });
  try {
    return await registerAndServe(options, session, hosted, contract);
  } catch (thrown) {
    await session.close();
    throw thrown;
  }
}

async function registerAndServe(
  options: SessionOptions,
  session: Session,
  hosted: HostedEndpoint,
  contract: Contract,
): Promise<Host> {
  const { endpoint, receiptKey } = hosted;
  const { space } = session.me;
  if (receiptKey !== undefined) {
    const check = () => checkReceiptKey(receiptKey, { space, endpoint }, anchorsOf(session).get);
    await retryRegistration(check, hosted, options.signal);
  }
  const user = newKey("user");
  const approve = () => awaitApproval(session, hosted, contract, options.signal);
  const service = hosted.service && (await retryRegistration(approve, hosted, options.signal));
  const register = service?.register ?? registerWithCapability(session);
  const registration = {
    endpoint,
    userKey: user.publicKey,
    clusterDigests: contract.clusterDigests,
    artifacts: contract.artifacts.map(({ text }) => text),
    ...(hosted.instanceId === undefined ? {} : { instanceId: hosted.instanceId }),
  };
  const registered = await retryRegistration(() => register(registration, REGISTER_MS), hosted, options.signal);
  const { instanceId, epoch, registrationRevision } = registered;
  const instance = { endpoint, instanceId, epoch };
  const checkpoints = createCheckpoints({ call: session.call, ...instance });
  const onFault = hosted.onTrouble ?? (() => undefined);
  const memory = new CallMemory();
  const callerErrorOf = hidingExceptions(hosted.onTrouble);
  const stopping = new AbortController();
  const governed = { ...hosted, session, checkpoints, stopping: stopping.signal };
  const connectOptions = servingConnectOptions(options, session, instanceId);
  const hasSignIn = session.me.mode === "auth" && !connectOptions.isStatic;
  const sessionHost = { session, hasSignIn, instance, stopping: stopping.signal, callerErrorOf, onFault };
  const sessions = serveSessions(sessionHost, contract, hosted.handlers);
  const handlers = enforceTraits(governed, contract, sessions.handlers);
  const signReceipt = receiptKey && receiptSigner(receiptKey, session, instance);
  const confirmRequester = confirmingRequesters(session.call, onFault);
  const executor = createExecutor({
    ...hosted,
    confirmRequester,
    handlers,
    // The provisioner checks the target of a submission before it lets the work start.
    checkTarget: hosted.checkTarget ?? (() => Promise.resolve()),
    callerErrorOf,
    signReceipt,
    space,
    instanceId,
    epoch,
    contract,
    checkpoints,
    onFault,
  });
  const lost = createLostConnections();
  const lookUp = watchRestarts(session.call, [PROVISIONER_CLUSTER.endpoint]).waiting(LOOKUP_WAIT_MS);
  let credential = registered.credential;
  const currentLogin = { jwt: () => credential?.jwt ?? "", sign: user.sign, expires: () => credential?.expires };
  const requestRenewal = () => register({ ...instance, userKey: user.publicKey }, RENEW_MS);
  // A renewal fails once a takeover has begun. With sign-in, the auth callout makes that check at every connect.
  const open = (confirm: () => Promise<unknown>): Promise<Incarnation> => {
    // An open space issues no credential, so there is also nothing to renew.
    const inboxNonce = credential?.inboxNonce ?? generateNonce(randomBytes);
    const authenticator = credential === undefined ? connectOptions.openAuthenticator : currentLogin;
    return openIncarnation({
      lost,
      confirm: connectOptions.isStatic ? confirm : undefined,
      connectOptions: {
        ...connectOptions.target,
        inboxPrefix: inboxPrefix(instanceId, inboxNonce),
        onStatus: (event) => {
          if (event.type === "unrenewed") onFault(event.error);
        },
        ...(authenticator === undefined ? {} : { authenticator }),
      },
      serve: {
        space,
        endpoint,
        instanceId,
        epoch,
        contract,
        handlers,
        callerErrorOf,
        replacement: () => current.connection.nc,
        memory,
        registrationRevision: () => registrationRevision,
        publicDescriptor: hosted.publicDescriptor ?? false,
        describe: hosted.describe,
        confirmRequester,
        checkHandle: handleCheck(session.call, instanceId),
        view: trustedView({ call: lookUp, endpoint, contract, ...faultHandler(hosted) }),
        checkTarget: hosted.checkTarget ?? defaultTargetCheck(session, endpoint, onFault),
        ...(hosted.guard === undefined ? {} : { guard: hosted.guard }),
        ...service?.checks,
        concurrency: hosted.concurrency ?? DEFAULT_LIMITS.concurrency,
        perCaller: hosted.perCaller ?? DEFAULT_LIMITS.perCaller,
        onServed: hosted.onServed ?? (() => undefined),
        now: () => performance.now(),
      },
    });
  };
  const status = (state: string) => ({ state, observedSpecRevision: registrationRevision });

  const confirmAtStart = () => retryRegistration(requestRenewal, hosted, options.signal);
  const openFirst = async (retries = 0): Promise<Incarnation> => {
    // This fails with the reason if the instance really has been shut out.
    if (retries > 0) ({ credential } = await confirmAtStart());
    return open(confirmAtStart);
  };
  let current = await (hasSignIn ? retryRejectedLogin(openFirst, onFault, options.signal) : openFirst());
  const attached = executor?.attach(current.connection.nc);
  // Attaching creates the queues of pools, which must exist even if this instance stops at once.
  if ([...contract.commands.values()].some(({ document }) => document.pool !== undefined)) await attached;
  current.report(status("ready"));
  // If the program crashes right after this returns, the report spares its successor a long wait.
  await current.connection.nc.flush().catch(() => undefined);
  let finish: (cause: CotalError | undefined) => void = () => undefined;
  const closed = new Promise<CotalError | undefined>((resolve) => {
    finish = resolve;
  });
  let shutdown: Promise<void> | undefined;
  const stop = (cause: CotalError | undefined, reportStopped: boolean): Promise<void> =>
    (shutdown ??= (async () => {
      stopping.abort();
      await executor?.stop();
      await current.end(reportStopped ? status("stopped") : undefined).catch(() => undefined);
      checkpoints.close();
      await sessions.untilRevoked();
      await session.close();
      await activeTracer()?.flush();
      finish(cause);
    })());

  const renew = async (): Promise<void> => {
    ({ credential } = await requestRenewal());
    if (!current.connection.nc.isClosed()) return current.report(status("ready"));
    const previous = current;
    const next = await open(requestRenewal);
    if (stopping.signal.aborted) return next.end();
    current = next;
    current.report(status("ready"));
    // Neither is awaited, because the new connection must be replaced too if it closes meanwhile.
    void Promise.resolve(executor?.attach(next.connection.nc))
      .then(() => previous.end())
      .catch((thrown: unknown) => onFault(toCotalError(thrown)));
  };
  const renewUntilStopped = async (): Promise<void> => {
    let retries = 0;
    let wait = credential === undefined ? undefined : untilRenewal(credential);
    while (wait !== undefined && !stopping.signal.aborted) {
      // The connection closes if the broker keeps rejecting it, and in a static space whenever it is lost. A renewal
      // then either helps or reports the reason.
      if (retries === 0) await waitAtMost(current.connection.closed, wait);
      else await pause(wait, stopping.signal);
      if (stopping.signal.aborted) return;
      try {
        await renew();
        retries = 0;
        wait = credential === undefined ? undefined : untilRenewal(credential);
      } catch (thrown) {
        const error = toCotalError(thrown);
        hosted.onTrouble?.(error);
        if (isFatal(error)) {
          await stop(error, false);
          return;
        }
        wait = backoffDelay(BACKOFF, retries++);
      }
    }
  };
  const stopIfReplaced = async (): Promise<void> => {
    const error = await requestRenewal().then(() => undefined, toCotalError);
    // Serving in an open space does not depend on the provisioner, so other failures only delay the check.
    if (error?.code === ErrorCode.Expired) await stop(error, false);
  };
  // An open space cannot disconnect a replaced process, which must therefore find out by itself.
  if (credential === undefined) void repeat({ delay: EPOCH_CHECK_MS, signal: stopping.signal }, stopIfReplaced);
  else void renewUntilStopped();
  void session.closed.then((error) => stop(error, false));
  return {
    session,
    instanceId,
    epoch,
    checkpoints,
    records: (kind) => openRecords(session.call, instance, hosted.clusters, kind),
    emit: createEmit({
      space,
      instance,
      clusters: hosted.clusters,
      nc: () => current.connection.nc,
      stopping: stopping.signal,
    }),
    closed,
    drain: () => stop(undefined, true),
  };
}

function registerWithCapability({ call }: Session): ApprovedService["register"] {
  return (args, deadlineMs) => callBuiltin(call, PROVISIONER_CLUSTER, "register", args, { deadlineMs });
}

/**
 * Retries while the provisioner returns a retry-after hint (the previous process is still connected, or a rate limit
 * applies), and for a limited time while it is unavailable. Retries use the same key, so they are idempotent.
 */
function retryRegistration<T>(run: () => Promise<T>, { onTrouble }: HostedEndpoint, signal?: AbortSignal): Promise<T> {
  const startedAt = performance.now();
  const retryIf = (error: CotalError): boolean => {
    const isStarting = isUnreachable(error) && performance.now() - startedAt < STARTUP_WAIT_MS;
    if ((retryAfterOf(error) === undefined && !isStarting) || signal?.aborted === true) return false;
    onTrouble?.(error);
    return true;
  };
  const delay = (_: number, error?: CotalError): number =>
    (retryAfterOf(error) ?? BACKOFF.baseMs) + Math.random() * BACKOFF.baseMs;
  return retry({ retryIf, delay, wakeSignal: signal, wrapsErrors: true }, run);
}

/** True if another process has taken over the instance, or the permission to serve was revoked. */
function isFatal({ code }: CotalError): boolean {
  return code === ErrorCode.Expired || code === ErrorCode.NotFound || code === ErrorCode.PermissionDenied;
}

const untilRenewal = ({ expires }: ServeCredential): number => renewalDelayMs(expires * 1000 - Date.now());

function faultHandler({ onTrouble }: HostedEndpoint) {
  return onTrouble === undefined ? {} : { onFault: onTrouble };
}

/** Reuses the session's servers and TLS options and, in an open space, its authenticator. */
function servingConnectOptions(options: SessionOptions, { me }: Session, instanceId: string) {
  const { servers, tls, identity } = resolveTarget(options);
  const { credentials } = identity;
  if (me.mode === "open" && credentials.kind !== "open") throw badRequest("an open space does not accept credentials");
  const openAuthenticator =
    credentials.kind === "open" ? resolveIdentity({ ...identity, credentials }, randomBytes).authenticator : undefined;
  const target = { servers, name: instanceId, ...(tls === undefined ? {} : { tls }) };
  return { openAuthenticator, target, isStatic: credentials.kind === "static" };
}

/** Asks the provisioner whether the capability handle in a request allows that request. */
function handleCheck(call: Call, instanceId: string): Responder["checkHandle"] {
  return async (subject, handle) => {
    await callBuiltin(call, HANDLE_CHECK_CLUSTER, "handle-check", { ...presentedOn(subject, handle), instanceId });
  };
}
