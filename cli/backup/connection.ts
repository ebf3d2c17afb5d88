/** Connection options for `cotal backup` and `cotal restore`, which use a one-off credential for the store account. */
import { brokersAt } from "../../shared/core/broker/connection/addresses.ts";
import type { ConnectOptions, ReconnectPolicy } from "../../shared/core/broker/connection/connect.ts";
import { inboxPrefix } from "../../shared/core/contract/broker-subjects.ts";
import type { Credential } from "../../shared/identity/keys/creds.ts";

export function backupConnectOptions(
  server: string,
  credential: Credential,
  reconnect: ReconnectPolicy,
): ConnectOptions {
  return {
    ...brokersAt(server),
    authenticator: { jwt: () => credential.jwt, sign: credential.sign },
    inboxPrefix: inboxPrefix(credential.view.uid, credential.view.inboxNonce),
    name: "cotal backup",
    reconnect,
  };
}
