/** Loads the delivery service's keys and system-account credentials for one space. */
import { join } from "node:path";
import { type DaemonKeys, readDaemonKeys } from "../../shared/daemon/keys.ts";
import { DaemonSpaceFile } from "../../shared/identity/keys/space-file.ts";
import type { Authenticator } from "../../shared/core/broker/connection/connect.ts";
import { inboxPrefix } from "../../shared/core/contract/broker-subjects.ts";
import { type Credential, parseCreds, readCredsFile } from "../../shared/identity/keys/creds.ts";
import { DeliveryFile } from "../../shared/identity/keys/delivery-folder.ts";
import { keyFolder } from "../../shared/identity/keys/daemon-folder.ts";

export type DeliveryKeys = DaemonKeys<DaemonSpaceFile> & {
  /** Lists and closes client connections. */
  readonly evictor: SystemUser;
  /** The user that lists subscriptions. It is read on demand, so that a bad file affects only the membership feed. */
  readonly readObserver: () => SystemUser;
};

/** A system-account user whose credential file the trust program renews. */
export type SystemUser = {
  readonly authenticator: Authenticator;
  readonly inboxPrefix: string;
  /** Expiry of the credential now in the file, in Unix seconds. Throws if the file is invalid. */
  readonly expires: () => number;
  /** True if the file holds the credential last sent to the broker. Throws if the file is invalid. */
  readonly isPresented: () => boolean;
};

export function readDeliveryKeys(pattern: string, space: string): DeliveryKeys {
  const folder = keyFolder("delivery", pattern, space);
  const { path, read } = folder;
  return {
    ...readDaemonKeys(folder, DaemonSpaceFile),
    evictor: systemUserOf(join(path, DeliveryFile.Evictor), read(DeliveryFile.Evictor, parseCreds)),
    readObserver: () => systemUserOf(join(path, DeliveryFile.Observer), read(DeliveryFile.Observer, parseCreds)),
  };
}

/**
 * Rereads the file for each connection attempt. A renewed credential keeps its reply inbox prefix and works at once. If
 * the prefix differs, the attempt fails, and the service reopens the space with the new credential.
 */
function systemUserOf(path: string, { view }: Credential): SystemUser {
  const inbox = inboxPrefix(view.uid, view.inboxNonce);
  let presented: Credential | undefined;
  const readCurrent = (): Credential => {
    const credential = readCredsFile(path);
    if (inboxPrefix(credential.view.uid, credential.view.inboxNonce) === inbox) return credential;
    throw new TypeError("the credential has a different lifecycle or inbox");
  };
  return {
    inboxPrefix: inbox,
    authenticator: {
      // nats.js requests the JWT and then the signature. Both must come from the same read.
      jwt: () => (presented = readCurrent()).jwt,
      sign: (nonce) => (presented ?? readCurrent()).sign(nonce),
      expires: () => readCurrent().view.expires,
    },
    expires: () => readCurrent().view.expires ?? Number.POSITIVE_INFINITY,
    isPresented: () => readCurrent().jwt === presented?.jwt,
  };
}
