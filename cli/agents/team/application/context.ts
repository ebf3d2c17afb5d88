/** What the operator knows about a team before applying its application. */
import { teamActorName } from "../../../../shared/agents/files/team-application.ts";
import type { AgentCredentials } from "../../../../shared/identity/client/identity.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { ActorListAnswer, type PublicActor } from "../../../../shared/identity/contract/shapes.ts";
import { exchangeAt } from "../../../../shared/local/sign-in/sign-in.ts";
import type { CommandClient } from "../../../core/connection/operator.ts";
import type { Target } from "../../../core/connection/target.ts";
import type { Output } from "../../../core/output/output.ts";
import { listActors } from "../../../identity/list-actors.ts";
import { ownerOrDeployment } from "../../../webhooks/identity.ts";
import type { SecretFolder } from "./secrets.ts";

export type ApplicationContext = {
  readonly target: Target;
  readonly out: Output;
  /** The operator's. */
  readonly client: CommandClient;
  /** The team's name. */
  readonly team: string;
  readonly secrets: SecretFolder;
  /** Whether to remove what the file no longer has. */
  readonly prune: boolean;
  /** The actors that get a new secret even if they have one, or are revoked. */
  readonly renew: readonly string[];
  /** The owner of the team's actors and agents. */
  readonly owner: string;
  /** That owner's actors, by name. */
  readonly actors: ReadonlyMap<string, PublicActor>;
};

type Known = Omit<ApplicationContext, "owner" | "actors">;

/** A team keeps its owner, whoever is signed in later. A new team belongs to the signed-in user, or to the deployment. */
export async function readContext(known: Known): Promise<ApplicationContext> {
  const { target, client, team, secrets } = known;
  const contextOf = async (owner: string): Promise<ApplicationContext> => {
    const actors = await listActors(client, owner);
    return { ...known, owner, actors: new Map(actors.map((row) => [row.actor, row])) };
  };
  const stored = secrets.read(teamActorName(team));
  const earlier = stored && (await contextOf(stored.owner));
  if (earlier?.actors.has(teamActorName(team)) === true) return earlier;
  const user = await ownerOrDeployment(target);
  return contextOf(typeof user === "string" ? user : await ownerOfIdentity(client, user));
}

async function ownerOfIdentity(client: CommandClient, identity: object): Promise<string> {
  const { owner } = await client.askAuth("actor-list", { identity }, ActorListAnswer);
  if (owner !== undefined) return owner;
  throw notExecuted(ErrorCode.FailedPrecondition, "the auth service did not name the team's owner", "check its log");
}

/** Whether `cotal team up` created the actor for this team. */
export const belongsToTeam = ({ team, owner }: ApplicationContext, { parent }: PublicActor): boolean =>
  parent?.owner === owner && parent.actor === teamActorName(team);

/** Returns `undefined` unless the stored secret was the actor's secret when the context was read. */
export function workingCredentials(context: ApplicationContext, actor: string): AgentCredentials | undefined {
  const row = context.actors.get(actor);
  const isWorking = row?.state === "active" && row.secretFingerprint === context.secrets.read(actor)?.fingerprint;
  return isWorking && row.secretFingerprint !== undefined ? storedCredentials(context, actor) : undefined;
}

export function storedCredentials({ target, secrets }: ApplicationContext, actor: string): AgentCredentials {
  const stored = secrets.read(actor);
  if (stored === undefined)
    throw notExecuted(ErrorCode.FailedPrecondition, `${secrets.fileOf(actor)} is missing`, "run cotal team up");
  const { space, owner, secret } = stored;
  return { kind: "agent", space, owner, actor, secret, exchange: () => exchangeAt(target, undefined) };
}
