/** An unrestricted user of the store or the front account for tests, minted from the keys in a state directory. */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { encodeUser } from "@nats-io/jwt";
import { type Connection, openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import { generateLifecycleUid, generateNonce } from "../../../shared/core/contract/principals.ts";
import { ProvisionerFile, readOrCreateKey, trustPaths } from "../../../shared/identity/keys/folder.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";

const SIGNERS = { store: ProvisionerFile.StoreSigner, front: ProvisionerFile.FrontSigner };

export const connectStoreObserver = (state: string, url: string, space = "main"): Promise<Connection> =>
  connectObserver(state, url, "store", space);

export async function connectObserver(
  state: string,
  url: string,
  name: keyof typeof SIGNERS,
  space = "main",
): Promise<Connection> {
  const paths = trustPaths(state);
  const signer = readOrCreateKey(join(paths.provisioner(space), SIGNERS[name]), "account");
  const account = readOrCreateKey(join(paths.spaceTrust(space), `${name}.nk`), "account");
  const user = newKey("user");
  const jwt = await encodeUser("looker", user.publicKey, signer.pair, { issuer_account: account.publicKey });
  return openConnection({
    servers: [url],
    authenticator: { jwt: () => jwt, sign: user.sign },
    inboxPrefix: inboxPrefix(generateLifecycleUid(randomBytes), generateNonce(randomBytes)),
    name: `test ${name}`,
    reconnect: { kind: "endless" },
  });
}
