/**
 * Retires a lifecycle in a static space (§13.1). `deprovision` freezes it in the ledger. The trust program then revokes
 * its keys at the broker. Finally, `deprovision-complete` disconnects the agents that it spawned, and deletes its
 * resources with a credential limited to that lifecycle.
 */
import { frontiersOf, removeLifecycleResources } from "../../../shared/messaging/server/lifecycle-cleanup.ts";
import { beginRetirement, completeRetirement } from "../../../shared/identity/server/lifecycle/retirement.ts";
import { hostedLogins } from "../../../shared/identity/server/instances/login.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm, generateNonce, principal } from "../../../shared/core/contract/principals.ts";
import type {
  DeprovisionAnswer,
  DeprovisionArgs,
  DeprovisionCompleteArgs,
  Done,
} from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { staticOwner } from "../../../shared/identity/keys/owner.ts";
import { type SpaceContext, staticAuthority } from "../context.ts";
import { isDaemon } from "../../../shared/identity/server/lifecycle/daemon-lifecycle.ts";
import { assertNotManaged, disconnectDelegates, revokeGrant } from "./grants.ts";
import type { z } from "zod";

export async function deprovision(
  context: SpaceContext,
  args: z.infer<typeof DeprovisionArgs>,
): Promise<z.infer<typeof DeprovisionAnswer>> {
  const { keys, ledger } = staticAuthority(context);
  const target = resolvePrincipal(keys.ownerSecret, args);
  if (isDaemon(keys.ownerSecret, context.space, target)) throw cannotRetireDaemon(target);
  await assertNotManaged(ledger, target);
  const { uid, opId, users } = await beginRetirement(ledger, target, `retire-${generateNonce(context.random)}`);
  await revokeGrant(ledger, target, uid, context.now());
  // `users` are the NATS user keys to revoke. Add those of the endpoint instances that this lifecycle hosts.
  const hosted = (await hostedLogins(ledger, uid, context.now())).map(({ userKey }) => userKey);
  return { principal: dotForm(target), uid, opId, users: [...users, ...hosted] };
}

/** `owner` is a `u_…` token, or a label such as `acme` from which one is derived. */
function resolvePrincipal(secret: Uint8Array, { owner, actor }: z.infer<typeof DeprovisionArgs>): Principal {
  return principal(staticOwner(secret, owner), actor);
}

function cannotRetireDaemon(target: Principal): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `${dotForm(target)} is a daemon of this space`, {
    outcome: Outcome.NotExecuted,
    next: "retiring it would disable the space permanently; stop the daemon instead",
  });
}

function notDisconnected(target: Principal): CotalError {
  return new CotalError(
    ErrorCode.Unavailable,
    `cannot confirm that the agents of ${dotForm(target)} were disconnected`,
    {
      next: "run cotal deprovision again when the delivery service is running",
    },
  );
}

export async function deprovisionComplete(
  context: SpaceContext,
  args: z.infer<typeof DeprovisionCompleteArgs>,
): Promise<z.infer<typeof Done>> {
  const authority = staticAuthority(context);
  const target = resolvePrincipal(authority.keys.ownerSecret, args);
  const { space, store, writer } = context;
  const streams = await frontiersOf(store, space);
  const cleanUp = async (): Promise<void> => {
    await revokeGrant(authority.ledger, target, args.uid, context.now());
    if (!(await disconnectDelegates(authority, target.owner, args.uid))) throw notDisconnected(target);
    const cleaner = await authority.cleaner({ principal: target, uid: args.uid });
    try {
      await removeLifecycleResources(store, cleaner.nc, writer, { space, principal: target, uid: args.uid });
    } finally {
      await cleaner.drain();
    }
  };
  const { ledger, settleObligation, withdrawPoolItems } = authority;
  await completeRetirement(ledger, target, args.uid, args.opId, streams, cleanUp, settleObligation, withdrawPoolItems);
  return {};
}
