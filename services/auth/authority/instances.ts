/**
 * Runs the ledger steps of an endpoint registration for the provisioner: `assign` gives the name an owner, `begin`
 * freezes the instance's gate, `open` opens it at a new epoch and `enter` records the instance's credential.
 * `held` lists the gates that are still frozen.
 *
 * Invariants
 * 1. Only this space's provisioner may call. It has identified the registering owner from the request subject.
 * 2. Only the primary writes. Other auth processes reject the request.
 * 3. An instance's credential is recorded (step `enter`) only if it expires within the `service` profile's lifetime.
 */
import { PROFILES } from "../../../shared/profiles/matrix.ts";
import type { RegistrationLedger, RegistrationLedgerDeps } from "../../../shared/identity/server/instances/types.ts";
import { registrationLedger } from "../../../shared/identity/server/instances/registration.ts";
import { expiryBarrier } from "../../../shared/identity/server/instances/barrier.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm, principal, type Caller } from "../../../shared/core/contract/principals.ts";
import type { RegistrationStepAnswer, RegistrationStepArgs } from "../../../shared/identity/contract/shapes.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { endpointKey } from "../../../shared/identity/rows/endpoints.ts";
import { type AuthorityDeps, assertPrimary } from "./dependencies.ts";

const CLOCK_SKEW_SECONDS = 60;

export function registrationDeps(deps: AuthorityDeps): RegistrationLedgerDeps {
  return {
    ledger: deps.ledger,
    space: deps.space,
    accountKey: deps.frontAccount,
    barrier: expiryBarrier(deps),
    gatePage: (cursor) => deps.ledgerPage("auth", endpointKey.allGates, cursor),
    now: deps.now,
    random: deps.random,
  };
}

export function createRegistrationStep(
  deps: AuthorityDeps,
): (caller: Caller, args: RegistrationStepArgs) => Promise<RegistrationStepAnswer> {
  const ledger = registrationLedger(registrationDeps(deps));
  return async ({ principal: who }, args) => {
    await assertPrimary(deps);
    if (!deps.isReservedOwner(who.owner) || who.actor !== EndpointName.Provisioner) {
      throw notExecuted(
        ErrorCode.PermissionDenied,
        `${dotForm(who)} is not the provisioner`,
        "register with the provisioner",
      );
    }
    return runStep(ledger, args, Math.floor(deps.now() / 1000));
  };
}

async function runStep(
  ledger: RegistrationLedger,
  args: RegistrationStepArgs,
  nowSeconds: number,
): Promise<RegistrationStepAnswer> {
  switch (args.step) {
    case "assign":
      await ledger.assign({ ...args, by: principal(args.by.owner, args.by.actor) });
      return {};
    case "begin":
      return { begun: await ledger.begin(args) };
    case "open":
      await ledger.open(args);
      return {};
    case "enter":
      if (args.expires > nowSeconds + PROFILES.service.lifeSeconds + CLOCK_SKEW_SECONDS) {
        throw badRequest(
          "the serve credential's lifetime exceeds the maximum",
          "mint it with the lifetime of its profile",
        );
      }
      await ledger.enter(args);
      return {};
    case "held": {
      const { gates, unreadable, ...rest } = await ledger.held(args.cursor);
      return { held: { ...rest, gates: [...gates], unreadable: [...unreadable] } };
    }
  }
}
