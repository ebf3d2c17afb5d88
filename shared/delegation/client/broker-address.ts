/** Remembers where each session connected, for features that open a second connection with other permissions. */
import type { ConnectOptions } from "../../core/broker/connection/connection.ts";
import { inboxPrefix } from "../../core/contract/broker-subjects.ts";
import { badRequest } from "../../core/contract/errors.ts";
import type { SigningKey } from "../../core/keys/keys.ts";
import type { Session } from "../../sdk/session/types.ts";

type BrokerAddress = Pick<ConnectOptions, "servers" | "tls">;

const addresses = new WeakMap<Session["me"], BrokerAddress>();

export function rememberBroker({ me }: Session, address: BrokerAddress): void {
  addresses.set(me, address);
}

export function brokerOf({ me }: Pick<Session, "me">): BrokerAddress {
  const address = addresses.get(me);
  if (address === undefined) throw badRequest("this is not a session", "pass the result of connect");
  return address;
}

/**
 * Connection options for the key that a session or handle was granted to. The auth callout recognises the key.
 * `uid` is the lifecycle UID of the actor that connects.
 */
export function delegatedLogin(
  uid: string,
  key: SigningKey,
  sentinel: string,
): Pick<ConnectOptions, "name" | "inboxPrefix" | "authenticator"> {
  return {
    name: "delegated",
    inboxPrefix: inboxPrefix(uid, key.publicKey),
    authenticator: { jwt: () => sentinel, sign: key.sign },
  };
}
