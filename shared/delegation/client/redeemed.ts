/**
 * Opens the connection on which a handle's holder uses the rights that it was lent. That connection may send only the
 * lent commands, so contracts are looked up through the holder's own session.
 */
import { randomBytes } from "node:crypto";
import { openConnection } from "../../core/broker/connection/connect.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { DESCRIBE } from "../../endpoints/contract/wire/names.ts";
import type { HandleGrant } from "../contract/handles.ts";
import { createSessionGoals, describeFromRegistry } from "../../actions/client/session-goals.ts";
import { createArtifacts } from "../../endpoints/client/artifacts.ts";
import type { Call } from "../../endpoints/client/caller.ts";
import {
  type CommandOptions,
  type EndpointClient,
  createEndpointClient,
} from "../../endpoints/client/endpoint-client.ts";
import { createTransport } from "../../endpoints/client/transport.ts";
import { brokerOf, type delegatedLogin } from "./broker-address.ts";
import { watchDenials } from "../../core/broker/connection/denials.ts";
import type { Session } from "../../sdk/session/types.ts";

/** Calls and submits with a handle's rights. The endpoint sees the holder as the caller. */
export type RedeemedHandle = Pick<EndpointClient, "call" | "cast" | "resolve"> &
  Pick<Session, "submit" | "goals"> & {
    /** Resolves with an error once the handle is revoked or has expired. */
    readonly closed: Promise<CotalError | undefined>;
    readonly close: () => Promise<void>;
  };

const READ_TIMEOUT_MS = 10_000;

export async function connectWithHandle(
  session: Pick<Session, "me" | "call" | "closed">,
  login: ReturnType<typeof delegatedLogin>,
  grants: readonly HandleGrant[],
): Promise<RedeemedHandle> {
  const { space, principal, uid, name } = session.me;
  const connection = await openConnection({
    ...brokerOf(session),
    ...login,
    reconnect: { kind: "bounded", attempts: 30, denials: 3, capMs: 2000 },
  });
  const { nc, inboxPrefix, closed, close } = connection;
  closeWith(session, connection);
  const caller = { principal, uid };
  const transport = createTransport({
    nc,
    space,
    caller,
    name,
    inboxPrefix,
    denials: watchDenials(nc),
    random: randomBytes,
  });
  const reads = describingFromRegistry(session.call);
  const describe = (endpoint: string) => reads(endpoint, DESCRIBE, undefined).then(({ data, ...by }) => ({ data, by }));
  const endpoints = createEndpointClient({ transport, reads, describe });
  const goals = createSessionGoals({ nc, transport, caller, name }, reads);
  // A grant may be limited to one instance. Its commands then go to that instance by default.
  const instanceOption = (endpoint: string, command: string): CommandOptions => {
    const instance = grants.find(
      (grant) => grant.endpoint === endpoint && grant.commands.some((each) => each.name === command),
    )?.instanceId;
    return instance === undefined ? {} : { instance };
  };
  return {
    call: (endpoint, command, args, options) =>
      endpoints.call(endpoint, command, args, { ...instanceOption(endpoint, command), ...options }),
    cast: (endpoint, command, args, options) =>
      endpoints.cast(endpoint, command, args, { ...instanceOption(endpoint, command), ...options }),
    resolve: endpoints.resolve,
    submit: goals.submit,
    goals,
    closed,
    close,
  };
}

/**
 * Closes the connection when the session closes. The reference is dropped if the connection closes first, because the
 * session may live much longer.
 */
function closeWith(session: Pick<Session, "closed">, connection: Pick<RedeemedHandle, "close" | "closed">): void {
  let close: RedeemedHandle["close"] | undefined = connection.close;
  void connection.closed.then(() => (close = undefined));
  void session.closed.then(() => close?.());
}

/**
 * Answers `describe` from the registry. The endpoint itself would omit the lent commands, because the holder has no
 * capability for them.
 */
function describingFromRegistry(call: Call): Call {
  const fetch = createArtifacts({ call, deadlineMs: READ_TIMEOUT_MS });
  return async (endpoint, command, ...rest) => {
    if (command !== DESCRIBE) return call(endpoint, command, ...rest);
    const described = await describeFromRegistry(call, fetch, endpoint);
    if (described !== undefined) return { data: described.data, ...described.by };
    throw notExecuted(ErrorCode.Unavailable, `${endpoint} has no registered instance`, "see cotal endpoints");
  };
}
