/** Gives a trigger or the notifier an identity that depends on nobody's sign-in. Only the operator can. */
import { existsSync } from "node:fs";
import { eachPage } from "../../shared/core/async/each-page.ts";
import { isCode } from "../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { deploymentOf } from "../../shared/core/keys/deployment.ts";
import { newAgentSecret } from "../../shared/daemon/managed-identities.ts";
import { ActorAnswer, ActorListAnswer, type PublicActor } from "../../shared/identity/contract/shapes.ts";
import { trustPaths, writePrivate } from "../../shared/identity/keys/folder.ts";
import { operatorCredentials, withClient } from "../core/connection/operator.ts";
import type { Target } from "../core/connection/target.ts";
import { actorSecretFile, readActorSecret } from "../identity/actor-secret.ts";
import { readLogin } from "../../shared/local/sign-in/login-file.ts";
import { OWN_ACTOR, isOwnSpace, signedInOwner } from "../../shared/local/sign-in/sign-in.ts";

/** The owner if nobody is signed in. A provider's issuer is an HTTP URL, so no person can have this identity. */
const DEPLOYMENT = { issuer: "cotal:deployment", subject: "webhooks" };

export async function ownerOrDeployment(target: Target): Promise<string | typeof DEPLOYMENT> {
  try {
    return await signedInOwner(target);
  } catch (thrown) {
    // A sign-in that has expired must not move a person's trigger to another owner.
    const { kind = "dev" } = readLogin(target) ?? {};
    if (isCode(thrown, ErrorCode.Unauthenticated) && ["dev", "out"].includes(kind)) return DEPLOYMENT;
    throw thrown;
  }
}

/** The sign-in of a local space's user never ends, so their actors need no secret. */
export function needsOwnIdentity(target: Target, actor: string): boolean {
  if (!isOwnSpace(target) || !existsSync(trustPaths(target.state).operatorCreds(target.space))) return false;
  return deploymentOf() !== "local" || readLogin(target)?.kind === "out" || existsSync(actorSecretFile(target, actor));
}

/** Creates the actor if necessary, and replaces its secret. An existing actor keeps its owner and permissions. */
export async function issueIdentity(target: Target, actor: string, capabilities: readonly string[]): Promise<void> {
  const owner = readActorSecret(target, actor)?.owner ?? (await ownerOrDeployment(target));
  await withClient(target, operatorCredentials(target), async ({ askAuth }) => {
    const actors: PublicActor[] = [];
    if (typeof owner === "string") {
      for await (const page of eachPage((at) => askAuth("actor-list", { owner, ...at }, ActorListAnswer)))
        actors.push(...page.actors);
    }
    const known = actors.find((each) => each.actor === actor);
    if (known?.state === "revoked") {
      const next = `run cotal actor grant ${known.owner}.${actor} --capability ${capabilities.join(",")}, and repeat this`;
      throw notExecuted(ErrorCode.PermissionDenied, `the actor ${actor} is revoked`, next);
    }
    // A person's new actor gets no more than they have, unless they are the development user, who is the operator.
    const person = actors.find((each) => each.actor === OWN_ACTOR);
    const { allowSubscribe = ["general"], allowPublish = ["general"] } = person ?? {};
    const isLimited = person !== undefined && (readLogin(target)?.kind ?? "dev") !== "dev";
    const granted = capabilities.filter((name) => !isLimited || person.capabilities.includes(name));
    const rights = known === undefined ? { allowSubscribe, allowPublish, capabilities: granted } : { add: true };
    const { secret, secretDigest } = newAgentSecret();
    const answer = await askAuth("actor-grant", { owner, actor, secretDigest, ...rights }, ActorAnswer);
    writePrivate(actorSecretFile(target, actor), JSON.stringify({ owner: answer.actor.owner, secret }));
  });
}
