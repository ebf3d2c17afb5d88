/**
 * Obtains and renews the credentials of a daemon that has no signing keys. It asks for them with the "requester"
 * credential in its key folder. `issue-credential.ts` is the other side.
 *
 * Invariant: every request has a connection of its own, for which it reads the requester credential again. So it works
 * after a key rotation, and after the daemon's other credentials have expired.
 */
import { randomBytes } from "node:crypto";
import type { z } from "zod";
import type { Connection } from "../core/broker/connection/connect.ts";
import { DaemonCredentialAnswer, type DaemonCredentialArgs } from "../identity/contract/managed-identities.ts";
import { inboxPrefix } from "../core/contract/broker-subjects.ts";
import { generateNonce } from "../core/contract/principals.ts";
import { keyFolder } from "../identity/keys/daemon-folder.ts";
import { daemonCalls } from "./calls.ts";
import { readRequesterKeys } from "./keys.ts";
import { LEDGER_WRITERS, ledgerWriterWait } from "./ledger.ts";
import type { SpaceScope } from "./scope.ts";
import { waitFor } from "./wait.ts";
import { expiryOf } from "../core/keys/nats-jwt.ts";
import { limitLifetime, CredentialLifetime } from "../core/keys/lifetimes.ts";
import type { AuthCommand } from "../endpoints/client/builtin-digests.ts";

const DEADLINE_MS = 5_000;

type CredentialRequest = Pick<DaemonCredentialArgs, "profile" | "account" | "instanceId" | "epoch" | "endpoint">;
type Issued = z.infer<typeof DaemonCredentialAnswer> & { readonly renewAt: number };

export function createRequester(scope: SpaceScope) {
  const { space, users, lifeSeconds = limitLifetime(CredentialLifetime.Host) } = scope;
  const readKeys = () => readRequesterKeys(keyFolder(scope.daemon, scope.keysPattern, space));
  const { file, requester } = readKeys();
  const me = { principal: requester.view.principal, uid: requester.view.uid };

  const connect = (): Promise<Connection> => {
    const { jwt, sign, view } = readKeys().requester;
    const login = { authenticator: { jwt: () => jwt, sign }, inboxPrefix: inboxPrefix(view.uid, view.inboxNonce) };
    return scope.connectForTask("requester", login);
  };

  const send = async (connection: Connection, args: DaemonCredentialArgs, deadlineMs: number): Promise<Issued> => {
    const call = daemonCalls(connection, space, me);
    const { endpoint } = LEDGER_WRITERS[file.mode];
    const { data } = await call(endpoint, "daemon-credential" satisfies AuthCommand, args, { deadlineMs });
    const issued = DaemonCredentialAnswer.parse(data);
    return { ...issued, renewAt: Date.now() + (issued.lifeSeconds * 1000) / 2 };
  };

  const sendOnce = async (args: DaemonCredentialArgs): Promise<Issued> => {
    const connection = await connect();
    try {
      return await send(connection, args, DEADLINE_MS);
    } finally {
      await connection.close();
    }
  };

  /** The attempts share a connection, because a login costs the broker far more than a request that nobody answers. */
  const sendUntilAnswered = async (args: DaemonCredentialArgs): Promise<Issued> => {
    let connection: Connection | undefined;
    const attempt = async (deadlineMs: number): Promise<Issued> => {
      if (connection?.isUp() !== true) {
        await connection?.close();
        connection = await connect();
      }
      return send(connection, args, deadlineMs);
    };
    try {
      return await waitFor(scope, ledgerWriterWait(file.mode), attempt);
    } finally {
      await connection?.close();
    }
  };

  /**
   * Obtains a credential, waiting until the daemon that writes the ledger answers. By default the credential is renewed
   * for as long as this daemon serves the space.
   */
  const credential = async (request: CredentialRequest, { renew = true } = {}) => {
    const { publicKey: userKey, sign } = users.of(space, request.account);
    const inboxNonce = generateNonce(randomBytes);
    const args = { ...request, userKey, inboxNonce, ...(renew ? { lifeSeconds } : {}) };
    let issued = await users.recordOrDiscard(space, () => sendUntilAnswered(args));
    const { epoch } = issued;
    const renewIfDue = async (): Promise<void> => {
      if (Date.now() >= issued.renewAt) issued = await sendOnce({ ...args, epoch });
    };
    if (renew) scope.onRenew(renewIfDue);
    const authenticator = { jwt: () => issued.jwt, sign, expires: () => expiryOf(issued.jwt) };
    return { epoch, authenticator, inboxPrefix: inboxPrefix(me.uid, inboxNonce) };
  };
  return { me, mode: file.mode, credential };
}
