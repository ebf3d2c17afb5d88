/**
 * The operator's commands for services published over HTTP. Each change is appended to the service's log of inputs, so
 * the service's processor applies it in order with callers' commands.
 *
 * Stored records refer to services, principals and applications by number. `store.register` returns a name's number.
 */
import { randomInt } from "node:crypto";
import { backoffDelay } from "../../shared/core/async/backoff.ts";
import { pause } from "../../shared/core/async/wait.ts";
import { leaderNext } from "../../shared/core/broker/storage/reads.ts";
import { CotalError, ErrorCode, Outcome, badRequest, notExecuted } from "../../shared/core/contract/errors.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { decode, encode } from "../../shared/serving/contract/codec.ts";
import {
  type PolicyAnswer,
  type PolicyArgs,
  type PublishArgs,
  SERVING_CLUSTER,
  type ServiceInfo,
} from "../../shared/serving/contract/commands.ts";
import { servingKey } from "../../shared/serving/rows/keys.ts";
import { nextPolicy } from "./processor/machine.ts";
import {
  type Command,
  type CommandOf,
  Configuration,
  type Credential,
  MAX_ACTIVE,
  NO_ACTIVITY,
  type Policy,
  ROUTE_PROFILE,
} from "../../shared/serving/rows/records.ts";
import { isRefusal, refuse } from "../../shared/serving/contract/refusals.ts";
import { discoveryOf } from "../../shared/serving/contract/views.ts";
import { type CallContext, type HandlerTable, handlersOf } from "../../shared/endpoints/server/handlers.ts";
import { type ActiveActor, type ReadActor, mayUse } from "./actors.ts";
import type { ServingStore } from "./store.ts";

/** Stays below the broker's limit of 50 open atomic batches per stream, because each service may have one open. */
const MAX_SERVICES = 32;
const DEFAULT_MAX_WAIT_MS = 600_000;
const POLL = { baseMs: 5, capMs: 250 };

export type Administration = {
  readonly store: ServingStore;
  readonly readActor: ReadActor;
  /** This daemon's principal. It calls the services' endpoints (applications) and reports timeouts. */
  readonly origin: string;
  readonly url: string;
  /** The maximum number of inputs that one service may store. */
  readonly maxInputs: number;
  /** Has this daemon try to start the service's processor now, because `publish` waits for the processor. */
  readonly onPublish: (name: string) => void;
};

export function administrationHandlers(admin: Administration): HandlerTable {
  const { store } = admin;
  return handlersOf(SERVING_CLUSTER, {
    publish: (args, call) => publish(admin, args, call),
    policy: (args, call) => setPolicy(admin, args, call),
    retire: async ({ name, expectedRevision: requested }, call) => {
      const { service, revision } = await describeService(admin, name);
      const expectedRevision = requested ?? revision;
      await apply(store, service, { kind: "retire", expectedRevision }, call);
      return describeService(admin, name, expectedRevision + 1);
    },
    // Makes the outcome of one of `caller`'s operations unreadable.
    expire: async ({ name, caller, operation }, call) => {
      const { service } = await describeService(admin, name);
      const principal = await store.numberOf("principal", dotForm(caller));
      if (principal === undefined) throw refuse("unknown_operation");
      await apply(store, service, { kind: "expire", principal, operation }, call);
      return {};
    },
    services: async () => ({ services: await listServices(admin) }),
  });
}

/** Omits a service whose first publication has not been committed. */
export async function listServices(admin: Administration): Promise<ServiceInfo[]> {
  const services: ServiceInfo[] = [];
  for (const name of await admin.store.serviceNames()) {
    try {
      services.push(await describeService(admin, name));
    } catch (error) {
      if (!isRefusal(error, "unknown_service")) throw error;
    }
  }
  return services;
}

async function describeService(
  { store, url, origin, maxInputs }: Administration,
  name: string,
  revision?: number,
): Promise<ServiceInfo> {
  const configuration = await store.findService(name);
  const binding = configuration && (await store.binding(configuration.service, revision));
  if (configuration === undefined || binding === undefined) throw refuse("unknown_service");
  const { service } = configuration;
  // `cursor` is the last input that the processor has handled. `slots` has one entry per pending operation.
  const { cursor, slots, inputs } = (await store.read(service, servingKey.active))?.value ?? NO_ACTIVITY;
  const oldest = await leaderNext(store.nc, store.stream, store.subjects.inputs(service), cursor + 1);
  return {
    ...discoveryOf(name, configuration, binding),
    url,
    origin,
    endpoint: await store.nameOf("application", binding.application),
    pending: slots.length,
    storedInputs: inputs,
    maxInputs,
    backlogMs: oldest === undefined ? 0 : Math.max(0, Date.now() - oldest.timeMs),
  };
}

async function publish(admin: Administration, args: PublishArgs, call: CallContext): Promise<ServiceInfo> {
  const { store } = admin;
  const { service } = (await store.findService(args.name)) ?? (await createService(admin, args.name, call.from));
  admin.onPublish(args.name);
  const current = await store.binding(service);
  const command: CommandOf<"publish"> = {
    kind: "publish",
    expectedRevision: args.expectedRevision ?? current?.revision ?? 0,
    application: await store.register("application", args.endpoint),
    codec: args.codec ?? current?.codec ?? 1,
    profile: ROUTE_PROFILE,
    activeLimit: args.activeLimit ?? current?.activeLimit ?? MAX_ACTIVE,
    maxWaitMs: args.maxWaitMs ?? current?.maxWaitMs ?? DEFAULT_MAX_WAIT_MS,
  };
  await apply(store, service, command, call);
  return describeService(admin, args.name, command.expectedRevision + 1);
}

/** Every write is a create, so this can be repeated after a crash. */
async function createService(
  { store, origin }: Administration,
  name: string,
  administrator: string,
): Promise<Configuration> {
  const others = (await store.serviceNames()).filter((other) => other !== name);
  if (others.length >= MAX_SERVICES) {
    throw notExecuted(
      ErrorCode.ResourceExhausted,
      `a space can have at most ${MAX_SERVICES} services`,
      "publish a new binding for a retired service, or use another space",
    );
  }
  const configuration: Configuration = {
    realm: store.space,
    // Random, so that a request signed for one installation is not valid in another.
    ingress: randomInt(1, 2 ** 48),
    service: await store.register("service", name),
    // The processor accepts the operator's commands only from `administrator`, and timeouts only from `observer`.
    administrator: await store.register("principal", administrator),
    observer: await store.register("principal", origin),
  };
  const subject = store.subjects.record(configuration.service, servingKey.configuration);
  return decode(Configuration, (await store.createOnce(subject, encode(Configuration, configuration))).data);
}

async function setPolicy(admin: Administration, args: PolicyArgs, call: CallContext): Promise<PolicyAnswer> {
  const { store } = admin;
  const { url, name, realm, ingress, service, endpoint } = await describeService(admin, args.name);
  const actor = await admin.readActor(args.caller);
  const principal = await store.register("principal", dotForm(args.caller));
  const current = (await store.read(service, servingKey.policy(principal)))?.value;
  const change: CommandOf<"policy"> = {
    kind: "policy",
    principal,
    expectedRevision: args.expectedRevision ?? current?.revision ?? 0,
    command: args.command ?? current?.command ?? true,
    read: args.read ?? current?.read ?? true,
    activeLimit: args.activeLimit ?? current?.activeLimit ?? MAX_ACTIVE,
    credential: credentialFor(args, actor, current),
  };
  await apply(store, service, change, call);
  const { revision, command, read, activeLimit, epoch } = nextPolicy(current, change);
  const profile = { url, name, realm, ingress, service, principal, epoch };
  const missing = actor !== undefined && mayUse(actor, endpoint) ? {} : { missingCapability: endpoint };
  return { revision, command, read, activeLimit, profile, ...missing };
}

/**
 * A key given in the request is bound to the actor's current lifecycle. Otherwise the stored credential is kept as it
 * is, so that changing a quota cannot revive a revoked key.
 */
function credentialFor(
  { caller, publicKey }: PolicyArgs,
  actor: ActiveActor | undefined,
  current: Policy | undefined,
): Credential {
  if (publicKey === undefined) {
    if (current !== undefined) return current.credential;
    throw badRequest(`${dotForm(caller)} has no key for this service`, "pass its public key with --public-key");
  }
  if (actor !== undefined) return { publicKey, lifecycleUid: actor.lifecycleUid, processEpoch: actor.processEpoch };
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `${dotForm(caller)} is not an active actor, or it has a parent`,
    "create an actor without a parent, with cotal actor grant or cotal mint",
  );
}

/** Appends the command and waits for the processor to handle it. Throws the processor's rejection. */
async function apply(
  store: ServingStore,
  service: number,
  command: Command,
  { from, signal }: CallContext,
): Promise<void> {
  const principal = await store.register("principal", from);
  const input = await store.append(service, principal, command);
  for (let polls = 0; !signal.aborted; polls += 1) {
    await pause(backoffDelay(POLL, polls), signal);
    if (((await store.read(service, servingKey.active))?.value.cursor ?? 0) < input) continue;
    const rejection = await store.readOutcome(service, servingKey.rejection(principal, input));
    if (rejection !== undefined) throw refuse(rejection.value.reason);
    return;
  }
  throw new CotalError(ErrorCode.DeadlineExceeded, "the change is stored, but the service has not handled it yet", {
    outcome: Outcome.Unknown,
    next: "check the result with cotal serving list",
  });
}
