/**
 * Finds the operator's credentials, and opens a `CommandClient` with those or any others. A `CommandClient` is a
 * connection for calling endpoint commands. Unlike a session, it has no presence or message inbox.
 */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import type { z } from "zod";
import { brokersAt } from "../../../shared/core/broker/connection/addresses.ts";
import { type Connection, openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { type Call, callOn } from "../../../shared/endpoints/client/caller.ts";
import { type EndpointClient, createEndpointClient } from "../../../shared/endpoints/client/endpoint-client.ts";
import { createRecoveringTransport } from "../../../shared/endpoints/client/recovery.ts";
import {
  type ChannelMembers,
  type ChannelReached,
  readChannelMembers,
  readChannelReached,
} from "../../../shared/messaging/client/channels/members.ts";
import { type Reads, createReads } from "../../../shared/messaging/client/reads.ts";
import { watchDenials } from "../../../shared/core/broker/connection/denials.ts";
import {
  type Credentials,
  type SessionCredentials,
  identityConnectOptions,
} from "../../../shared/identity/client/identity.ts";
import { openIdentity } from "../../../shared/identity/client/user-identity.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { runningStack } from "../../../shared/local/stack-record.ts";
import { knownSpaces } from "../../../shared/local/state-folder.ts";
import { addSpaceAdvice } from "../../../shared/core/keys/deployment.ts";
import { notRunningError, wakeTarget, withConnectAdvice } from "./connect.ts";
import { readFullRoster } from "../../messaging/roster.ts";
import { noteConnection } from "../../../shared/local/wake.ts";
import type { Target } from "./target.ts";
import type {
  AuthCommand,
  DeliveryCommand,
  ProvisionerCommand,
} from "../../../shared/endpoints/client/builtin-digests.ts";

export type CommandClient = {
  readonly me: Principal;
  readonly isCluster: boolean;
  readonly call: Call;
  /** Mediated reads, such as the space's settings, channels and roster. */
  readonly reads: Reads;
  /** Lists a channel's members. Requires the observer, admin or deployer profile. */
  readonly members: (channel: string) => Promise<ChannelMembers>;
  /** Lists the actors that a mention in the channel would reach. Requires the same profiles as `members`. */
  readonly reached: (channel: string) => Promise<ChannelReached>;
  /** Calls a provisioner command and validates the reply. */
  readonly ask: <S extends z.ZodType>(
    command: ProvisionerCommand,
    args: object,
    replySchema: S,
    deadlineMs?: number,
  ) => Promise<z.infer<S>>;
  readonly askAuth: <S extends z.ZodType>(
    command: AuthCommand,
    args: object,
    replySchema: S,
    deadlineMs?: number,
  ) => Promise<z.infer<S>>;
  readonly askDelivery: <S extends z.ZodType>(
    command: DeliveryCommand,
    args: object,
    replySchema: S,
  ) => Promise<z.infer<S>>;
  /** Calls a command of any built-in endpoint and validates the reply. */
  readonly askBuiltin: <S extends z.ZodType>(
    endpoint: EndpointName,
    command: string,
    args: object,
    replySchema: S,
  ) => Promise<z.infer<S>>;
  /** Calls any endpoint using its published contract. */
  readonly endpoints: EndpointClient;
  readonly close: () => Promise<void>;
};

const DEADLINE_MS = 15_000;

/** Returns the operator's credentials from the state directory, or throws if they are missing. */
export function operatorCredentials(target: Target): Credentials {
  if (target.auth === "open") return { kind: "open", actor: "operator" };
  const file = trustPaths(target.state).operatorCreds(target.space);
  if (existsSync(file)) return { kind: "static", file };
  if (!target.hasExplicitServer && runningStack(target.state) === undefined) throw notRunningError(target.state);
  assertSpaceExists(target);
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `this command needs the operator's credential for space ${target.space}, which is not in ${target.state}`,
    addSpaceAdvice(target) ??
      "pass the space's state directory with --state DIR, or create the space with cotal up or cotal space add",
  );
}

/** Throws if the target is the local broker and it has no such space. */
export function assertSpaceExists({ state, space, hasExplicitServer, auth }: Target): void {
  const known = knownSpaces(state);
  if (hasExplicitServer || auth === "open" || known.length === 0 || known.includes(space)) return;
  throw new CotalError(ErrorCode.NotFound, `space ${space} does not exist in ${state}`, {
    outcome: Outcome.NotExecuted,
    next: `use an existing space (${known.join(", ")}), or create it with cotal space add ${space}`,
  });
}

/** Opens a plain connection, for requests to the broker itself. */
export async function connectAs(
  target: Target,
  credentials: SessionCredentials,
): Promise<{ identity: Awaited<ReturnType<typeof openIdentity>>; connection: Connection }> {
  await wakeTarget(target);
  const reconnect = { kind: "bounded", attempts: 3 } as const;
  const identity = await openIdentity({ credentials, space: target.space }, randomBytes, { reconnect });
  noteConnection(target, identity.connectionName);
  const connection = await withConnectAdvice(
    target,
    () =>
      openConnection({
        ...brokersAt(target.server),
        reconnect,
        ...identityConnectOptions(identity),
      }),
    credentials,
  );
  return { identity, connection };
}

async function openClient(target: Target, credentials: SessionCredentials): Promise<CommandClient> {
  const { identity, connection } = await connectAs(target, credentials);
  const transport = createRecoveringTransport({
    nc: connection.nc,
    space: identity.space,
    caller: { principal: identity.principal, uid: identity.uid },
    name: identity.name,
    inboxPrefix: identity.inboxPrefix,
    denials: watchDenials(connection.nc),
    random: randomBytes,
  });
  const call: Call = withTimeoutAdvice(callOn(transport));
  const reads = createReads(call, DEADLINE_MS);
  const callAndParse = async <S extends z.ZodType>(
    endpoint: string,
    command: string,
    args: object,
    replySchema: S,
    deadlineMs = DEADLINE_MS,
  ): Promise<z.infer<S>> => {
    const { data } = await call(endpoint, command, args, { deadlineMs });
    const parsed = replySchema.safeParse(data);
    if (parsed.success) return parsed.data;
    throw new CotalError(ErrorCode.Internal, `the reply to ${command} is malformed`, {
      outcome: Outcome.Unknown,
      next: "check that this CLI and the space's services are the same version",
    });
  };
  return {
    me: identity.principal,
    isCluster: connection.info.cluster !== undefined,
    call,
    reads,
    members: (channel) => readChannelMembers(call, channel, DEADLINE_MS),
    reached: (channel) => readChannelReached(call, channel, DEADLINE_MS),
    endpoints: createEndpointClient({
      transport,
      reads: call,
      peer: async (who) => (await readFullRoster(reads)).entries.find(({ id }) => id === dotForm(who)),
    }),
    ask: (command, args, replySchema, deadlineMs) =>
      callAndParse(EndpointName.Provisioner, command, args, replySchema, deadlineMs),
    askAuth: (command, args, replySchema, deadlineMs) =>
      callAndParse(EndpointName.Auth, command, args, replySchema, deadlineMs),
    askDelivery: (command, args, replySchema) => callAndParse(EndpointName.Delivery, command, args, replySchema),
    askBuiltin: callAndParse,
    close: () => connection.drain(2000),
  };
}

/** Makes timeout errors point to `cotal doctor`. */
function withTimeoutAdvice(call: Call): Call {
  return async (...args) => {
    try {
      return await call(...args);
    } catch (thrown) {
      if (!(thrown instanceof CotalError) || thrown.code !== ErrorCode.DeadlineExceeded) throw thrown;
      throw new CotalError(thrown.code, thrown.message, {
        outcome: Outcome.Unknown,
        next: "run cotal doctor to see which service is not responding; the request may still have taken effect",
        cause: thrown,
      });
    }
  };
}

/** Opens a connection, calls `run`, and always closes it. */
export async function withClient<T>(
  target: Target,
  credentials: SessionCredentials,
  run: (client: CommandClient) => Promise<T>,
): Promise<T> {
  const client = await openClient(target, credentials);
  try {
    return await run(client);
  } finally {
    await client.close();
  }
}
