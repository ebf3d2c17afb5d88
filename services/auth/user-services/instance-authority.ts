/**
 * Serves `service-authority`, which runs one step on a user-owned service's instance authority (§13.1; see
 * `AuthorityStep`). Only the provisioner may call, and it is trusted to have checked the owner's approval.
 */
import { nowSeconds } from "../../../shared/core/keys/lifetimes.ts";
import { activateInstance, renewInstance, revokeAuthority, stageInstance } from "../managers/operations.ts";
import { bindAuthority, readAuthority } from "../../../shared/identity/server/authorities.ts";
import { requireName } from "../../../shared/identity/server/instances/gate.ts";
import type { RegistrationLedgerDeps } from "../../../shared/identity/server/instances/types.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import type { InstanceLogin } from "../../../shared/identity/rows/logins.ts";
import {
  SERVICE_AUTHORITY_CLUSTER,
  type StepAnswer,
  type StepArgs,
} from "../../../shared/user-services/contract/commands.ts";
import { SERVICE_FAMILY } from "../../../shared/user-services/rows.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { instanceSentinel } from "../../../shared/profiles/instance-jwt.ts";
import type { AuthKeys } from "../keys.ts";
import type { AuthorityDeps } from "../authority/dependencies.ts";
import { registrationDeps } from "../authority/instances.ts";
import { restrictTo } from "../managed/commands.ts";
import { denied } from "../managed/delegator.ts";

export type StepDeps = RegistrationLedgerDeps &
  Pick<AuthorityDeps, "lifecycleQueue"> & { readonly sentinel: (login: InstanceLogin) => string };

export function serviceAuthorityHandlers(
  authorityDeps: AuthorityDeps,
  { file, authSigner: signer }: AuthKeys,
): HandlerTable {
  const forProvisioner = restrictTo(authorityDeps, EndpointName.Provisioner);
  const deps: StepDeps = {
    ...registrationDeps(authorityDeps),
    lifecycleQueue: authorityDeps.lifecycleQueue,
    sentinel: (login) =>
      instanceSentinel(authorityDeps.space, login, { account: file.auth, signer, nowSeconds: nowSeconds() }),
  };
  return handlersOf(SERVICE_AUTHORITY_CLUSTER, {
    "service-authority": (args, { caller }) =>
      forProvisioner(caller, args.instanceId, () =>
        authorityDeps.lifecycleQueue(args.instanceId, () => runServiceStep(deps, args)),
      ),
  });
}

export async function runServiceStep(deps: StepDeps, { step, ...service }: StepArgs): Promise<StepAnswer> {
  const terms = { ...service, family: SERVICE_FAMILY } as const;
  switch (step.op) {
    // Throws unless the operator has assigned the endpoint name to this owner.
    case "check-name":
      await requireName(deps, terms);
      return {};
    case "stage":
      await requireName(deps, terms);
      await deps.lifecycleQueue(terms.owner, () => bindAuthority(deps, terms));
      return { staged: await stageInstance(deps, terms, step) };
    case "activate":
      await activateInstance(deps, terms, step);
      return {};
    case "renew":
      return { jwt: deps.sentinel(await renewInstance(deps, terms, step.login)) };
    case "revoke": {
      // A service that never registered gets its authority now, so that a registration in progress finds it revoked.
      const { value } =
        (await readAuthority(deps.ledger, terms.instanceId)) ?? (await bindAuthority(deps, terms, { toRevoke: true }));
      if (value.family !== terms.family || value.owner !== terms.owner) {
        throw denied(`${terms.instanceId} is not a service of this owner`, "see cotal service list");
      }
      await revokeAuthority(deps, terms.instanceId);
      return {};
    }
  }
}
