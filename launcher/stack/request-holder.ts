/** The broker connections with which `held-requests.ts` receives the operator's requests, and later sends them again. */
import type { Msg } from "@nats-io/transport-node";
import { type Connection, openConnection } from "../../shared/core/broker/connection/connect.ts";
import { inboxPrefix } from "../../shared/core/contract/broker-subjects.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { type Credential, readCredsFile } from "../../shared/identity/keys/creds.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { readUserJwt } from "../../shared/identity/keys/user-jwt.ts";
import { operatorRequestFilters } from "../../shared/spaces/permissions.ts";
import type { SpaceLocation } from "./notifier.ts";

export type HolderTarget = SpaceLocation & { readonly server: string };

/** For each daemon. The broker refuses further requests, because the daemon then has no subscriber. */
const MAX_HELD = 100;
const CONNECT_ATTEMPTS = 5;

export const newHolderKey = () => newKey("user");

function connect(server: string, { jwt, sign, view }: Credential): Promise<Connection> {
  return openConnection({
    servers: [server],
    authenticator: { jwt: () => jwt, sign },
    inboxPrefix: inboxPrefix(view.uid, view.inboxNonce),
    name: "cotal up",
    reconnect: { kind: "single", attempts: CONNECT_ATTEMPTS },
  });
}

const operatorOf = ({ state, space }: SpaceLocation): Credential =>
  readCredsFile(trustPaths(state).operatorCreds(space));

/** Resolves once the broker has the subscriptions. */
export async function receiveRequests(
  target: HolderTarget,
  { jwt, sign }: Pick<Credential, "jwt" | "sign">,
  onRequest: (request: Msg) => void,
): Promise<Connection> {
  const { principal, uid } = operatorOf(target).view;
  const connection = await connect(target.server, { jwt, sign, view: readUserJwt(jwt) });
  const callback = (error: Error | null, request: Msg): void => {
    if (error === null) onRequest(request);
  };
  try {
    for (const { subject, queue } of operatorRequestFilters(target.space, { principal, uid }))
      connection.nc.subscribe(subject, { queue, max: MAX_HELD, callback });
    await connection.nc.flush();
    return connection;
  } catch (thrown) {
    await connection.close();
    throw thrown;
  }
}

/** Sends the requests in order, as the operator. The daemons reply directly to the program that first sent them. */
export async function sendAgain(target: HolderTarget, requests: readonly Msg[]): Promise<void> {
  const connection = await connect(target.server, operatorOf(target));
  try {
    for (const { subject, data, reply, headers } of requests)
      connection.nc.publish(subject, data, { ...(reply && { reply }), ...(headers && { headers }) });
    await connection.nc.flush();
  } finally {
    await connection.close();
  }
}
