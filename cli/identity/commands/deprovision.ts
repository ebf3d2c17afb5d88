/**
 * `cotal deprovision`: removes an agent from a static space. It is revoked in the ledger, then at the broker, and then
 * its data is deleted. Every step is idempotent, so an interrupted run can be repeated.
 */
import { existsSync, rmSync } from "node:fs";
import type { Command } from "commander";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../../shared/core/contract/errors.ts";
import { OWNER_LABEL, PRINCIPAL_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { resolveFromRoster } from "../../../shared/messaging/client/presence/roster.ts";
import { DeprovisionAnswer, Done } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { deploymentOf } from "../../../shared/core/keys/deployment.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { TrustCommand, runTrust } from "../../../launcher/processes/trust-program.ts";
import { adminCredentials } from "../identity.ts";
import { storedIdentities, resolveWithStoredFallback } from "../stored-identities.ts";
import { type CommandClient, operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { type Invocation, handle } from "../../program.ts";
import { readFullRoster } from "../../messaging/roster.ts";
import { isOwnSpace } from "../../../shared/local/sign-in/sign-in.ts";
import type { Target } from "../../core/connection/target.ts";
import { plural } from "../../core/output/text.ts";
import { warnOfLateDeliveries } from "../late-deliveries.ts";

/** Includes confirming that the agents which it spawned are disconnected. */
const COMPLETE_MS = 30_000;

export function registerDeprovision(program: Command): void {
  const command = program
    .command("deprovision <who>")
    .description("Permanently remove an agent's credentials, permissions and inbox. <who> is a name or OWNER.ACTOR.");
  handle(command, deprovision);
}

async function deprovision({ options, out, target: getTarget }: Invocation<object>, who = ""): Promise<void> {
  const target = getTarget();
  if (target.auth === "open") throw openSpaceError();
  // Check first: without the operator key the removal could start but not finish, leaving the name unusable.
  if (!existsSync(trustPaths(target.state).operatorKey)) throw missingOperatorKey(target);
  const credentials = await adminCredentials(target, options, out);
  if (isOwnSpace(target)) throw signInSpaceError(target.space);
  await withClient(target, credentials, async (client) => {
    const agent = await resolveAgent(target, client, who);
    const operation = await client.ask("deprovision", agent, DeprovisionAnswer);
    // `users` are the NATS user keys of the agent and of the endpoint instances that it hosts.
    const { principal, uid, opId, users } = operation;
    out.note(`Revoked ${principal} in the ledger.`);
    if (users.length > 0) {
      warnOfLateDeliveries(out, await revokeAtBroker(target, users));
      out.note(`Revoked ${plural(users.length, "key")} at the broker and closed the agent's connections.`);
    }
    await complete(target, client, principal, { ...agent, uid, opId });
    const removed = deleteStoredCredentials(target, principal);
    out.item(
      { kind: "deprovisioned", principal, uid, credentials: users.length, removed },
      `Deprovisioned ${principal}.`,
      ...removed.map((file) => `Deleted ${file}`),
    );
  });
}

/** Resolves a name or `owner.actor`. The owner may be the label used at mint time. */
async function resolveAgent(target: Target, client: CommandClient, who: string): Promise<Principal> {
  const dot = who.lastIndexOf(".");
  const [owner, actor] = [who.slice(0, Math.max(dot, 0)), who.slice(dot + 1)];
  if (OWNER_LABEL.test(owner) && PRINCIPAL_TOKEN.test(actor)) return { owner, actor };
  return resolveWithStoredFallback(target, who, () =>
    resolveFromRoster(who, async () => [...(await readFullRoster(client.reads)).entries]),
  );
}

function revokeAtBroker({ state, space, server }: Target, users: readonly string[]): Promise<unknown> {
  return runTrust(TrustCommand.Revoke, { state, space, server, users: users.join(",") });
}

/** Deletes the agent's data. An operator that has just revoked itself is disconnected, and needs a new credential. */
async function complete(target: Target, client: CommandClient, principal: string, args: object): Promise<void> {
  if (principal !== dotForm(client.me)) {
    await client.ask("deprovision-complete", args, Done, COMPLETE_MS);
    return;
  }
  const { state, space, server } = target;
  // Running the trust program's `space` command on an existing space replaces the operator's revoked credential.
  await runTrust(TrustCommand.Space, { state, space, server });
  await withClient(target, operatorCredentials(target), (newConnection) =>
    newConnection.ask("deprovision-complete", args, Done),
  );
}

/** Deletes the principal's stored credential files and returns their paths. */
function deleteStoredCredentials(target: Target, principal: string): string[] {
  const files = storedIdentities(target).flatMap((stored) =>
    dotForm(stored.principal) === principal ? [stored.file] : [],
  );
  for (const file of files) rmSync(file);
  return files;
}

function missingOperatorKey({ state, space }: Target): CotalError {
  return notExecuted(
    ErrorCode.FailedPrecondition,
    `cannot deprovision from ${state}: it does not contain the operator key`,
    deploymentOf(state) === "compose"
      ? `run docker compose run --rm --no-deps spaces cotal deprovision --state /state --server nats://broker:4222 --space ${space} WHO`
      : "run this on the machine where the space was created",
  );
}

function signInSpaceError(space: string): CotalError {
  return notExecuted(
    ErrorCode.FailedPrecondition,
    `space ${space} uses sign-in, so it has no agent credentials to deprovision`,
    "use cotal actor revoke NAME",
  );
}

function openSpaceError(): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, "an open space has no credentials to deprovision", {
    outcome: Outcome.NotExecuted,
    next: "stop the agent's process, or create a space with --auth static",
  });
}
