/** `exact-mint`: mints a credential of the target mode `exact` in a static space (§13.2). */
import { Account } from "../../../shared/core/contract/permission-row.ts";
import { EXACT_MINT_CLUSTER, type ExactArgs } from "../../../shared/delegation/contract/exact.ts";
import { recordExact } from "../../../shared/delegation/server/exact.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { staticOwner } from "../../../shared/identity/keys/owner.ts";
import { mintUser } from "../../../shared/profiles/jwt.ts";
import { type SpaceContext, staticAuthority } from "../context.ts";

export function exactHandlers(context: SpaceContext): HandlerTable {
  return handlersOf(EXACT_MINT_CLUSTER, {
    "exact-mint": async (args) => {
      const { keys, ledger } = staticAuthority(context);
      const resolve = (party: ExactArgs["holder"]) => ({ ...party, owner: staticOwner(keys.ownerSecret, party.owner) });
      const parties = { holder: resolve(args.holder), target: resolve(args.target) };
      const permit = await recordExact({ ledger, now: context.now }, { ...args, ...parties });
      const { userKey, expires, holder } = permit;
      const { uid, ...principal } = holder;
      const { jwt } = await mintUser({
        profile: "exact-caller",
        scope: { space: context.space, holder: { principal, uid }, inboxNonce: userKey, permit },
        account: Account.Front,
        accountKey: keys.file.front,
        signer: keys.frontSigner,
        userKey,
        expires,
        limits: context.settings.limits.agent,
      });
      return { ...permit, jwt };
    },
  });
}
