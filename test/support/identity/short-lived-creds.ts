/** Signs another credential for a minted agent, with a chosen lifetime. */
import { NO_COMMANDS } from "../../../shared/profiles/client-profiles.ts";
import { Account } from "../../../shared/core/contract/permission-row.ts";
import { formatCreds } from "../../../shared/identity/keys/creds.ts";
import { mintUser } from "../../../shared/profiles/jwt.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { accountKeys } from "./holders.ts";
import type { TestSpace } from "../spaces/space.ts";
import type { Minted } from "../spaces/clients.ts";

export async function shortLivedCreds(space: TestSpace, seconds: number, { view }: Minted): Promise<string> {
  const key = newKey("user");
  const { jwt } = await mintUser({
    profile: "agent",
    account: Account.Front,
    ...accountKeys(space, "main", Account.Front),
    userKey: key.publicKey,
    expires: Math.floor(Date.now() / 1000) + seconds,
    limits: { subs: 1000, payload: 262_144 },
    scope: {
      space: "main",
      holder: { principal: view.principal, uid: view.uid },
      inboxNonce: view.inboxNonce,
      allowSubscribe: view.allowSubscribe,
      allowPublish: view.allowPublish,
      ...NO_COMMANDS,
    },
  });
  return formatCreds(jwt, key);
}
