/** Connects once to check whether the broker accepts a credential. */
import { randomBytes } from "node:crypto";
import { openConnection } from "../../../shared/core/broker/connection/connect.ts";
import type { ExchangedBearer } from "../../../shared/identity/client/exchange.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import { connId, generateNonce } from "../../../shared/core/contract/principals.ts";
import { readCredsFile } from "../../../shared/identity/keys/creds.ts";

const reconnect = { kind: "single", attempts: 1 } as const;

/** Connects with a bearer token and its sentinel. Throws the broker's error. */
export async function presentBearer(server: string, exchanged: ExchangedBearer): Promise<void> {
  const { bearer, sentinel, lifecycleUid: uid } = exchanged;
  const nonce = generateNonce(randomBytes);
  const connection = await openConnection({
    servers: [server],
    authenticator: { jwt: () => sentinel, token: () => bearer },
    inboxPrefix: inboxPrefix(uid, nonce),
    name: connId(uid, nonce),
    reconnect,
  });
  await connection.close();
}

/** Connects with a credential file. */
export async function presentFile(server: string, path: string): Promise<void> {
  const { jwt, sign, view } = readCredsFile(path);
  const connection = await openConnection({
    servers: [server],
    authenticator: { jwt: () => jwt, sign },
    inboxPrefix: inboxPrefix(view.uid, view.inboxNonce),
    name: "test",
    reconnect,
  });
  await connection.close();
}
