/** Sends the registration steps of an environment's manager over NATS, each on a connection of its own (§13.6). */
import { hash, randomBytes } from "node:crypto";
import { brokersAt } from "../../../shared/core/broker/connection/addresses.ts";
import type { Register } from "../../../shared/agents/manager-process.ts";
import { type Connection, openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { watchDenials } from "../../../shared/core/broker/connection/denials.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { connId } from "../../../shared/core/contract/principals.ts";
import { addBuiltinEndpoint } from "../../../shared/endpoints/client/builtin-digests.ts";
import { callOn } from "../../../shared/endpoints/client/caller.ts";
import { createTransport } from "../../../shared/endpoints/client/transport.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import {
  AUTHORITY_CLUSTER,
  AUTHORITY_DEADLINE_MS,
  type BootstrapFile,
  Registration,
} from "../../../shared/identity/contract/authorities.ts";
import { BOOTSTRAP_INBOX, bootstrapCaller, bootstrapToken } from "../../../shared/identity/contract/bootstrap-login.ts";
import { assertPrivateBroker } from "../environments/exchange.ts";

export type BootstrapLogin = BootstrapFile & {
  readonly secret: string;
  readonly broker: NonNullable<BootstrapFile["broker"]>;
};

export function registerWithBootstrapLogin(login: BootstrapLogin): Register {
  assertPrivateBroker(login.server);
  addBuiltinEndpoint(EndpointName.Auth, AUTHORITY_CLUSTER);
  const { space, owner, environmentId, bootstrapSecret, secret, broker } = login;
  const digests = { bootstrapDigest: hash("sha256", bootstrapSecret), managerDigest: hash("sha256", secret) };
  const caller = bootstrapCaller(owner, broker.instanceId);
  return async (request) => {
    const connection = await openBootstrapConnection(login);
    try {
      const { nc, inboxPrefix: prefix } = connection;
      const denials = watchDenials(nc);
      const call = callOn(
        createTransport({ nc, space, caller, name: environmentId, inboxPrefix: prefix, denials, random: randomBytes }),
      );
      const args = { environmentId, ...digests, request };
      const { data } = await call(EndpointName.Auth, "environment-register", args, {
        deadlineMs: AUTHORITY_DEADLINE_MS,
      });
      return Registration.parse(data);
    } finally {
      await connection.close();
    }
  };
}

export async function openBootstrapConnection(login: BootstrapLogin): Promise<Connection> {
  const { instanceId, sentinel } = login.broker;
  try {
    return await openConnection({
      ...brokersAt(login.server),
      name: connId(instanceId, BOOTSTRAP_INBOX),
      inboxPrefix: inboxPrefix(instanceId, BOOTSTRAP_INBOX),
      authenticator: { jwt: () => sentinel, token: () => bootstrapToken(login) },
      // The broker also rejects a login that the auth service answers too late.
      reconnect: { kind: "single", attempts: 3, denials: 3 },
    });
  } catch (thrown) {
    if (toCotalError(thrown).code !== ErrorCode.Unauthenticated) throw thrown;
    throw notExecuted(
      ErrorCode.Unauthenticated,
      "the broker rejected this environment: it was removed or has expired, or its bootstrap file was already used",
      "the auth service's log has the reason; create a new environment",
    );
  }
}
