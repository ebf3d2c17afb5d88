/** Plans a team's A2A publications. Each is labelled with its team. */
import { providerOf } from "../../../../shared/identity/provider-settings.ts";
import { defaultAgentName } from "../../../../shared/agents/files/persona.ts";
import type { TeamPublication } from "../../../../shared/agents/files/team-application.ts";
import type { Team } from "../../../../shared/agents/files/team-file.ts";
import { canonicalJson } from "../../../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../../shared/core/contract/principals.ts";
import {
  type Publication,
  listPublications,
  removePublication,
  setPublication,
  waitUntilServed,
  waitUntilServedOverMcp,
} from "../../../a2a/publication-store.ts";
import { DEFAULT_CALLS_PER_MINUTE } from "../../../a2a/commands.ts";
import { listActiveActors } from "../../../identity/list-actors.ts";
import { nameLabel } from "../plan.ts";
import type { ApplicationContext } from "./context.ts";
import { createWorkFinder } from "./open-work.ts";
import { type Step, removal } from "./steps.ts";
import type { Workflows } from "./workflows.ts";

/** `skipped` names the actors that stay revoked. */
export async function planPublications(
  context: ApplicationContext,
  file: Pick<Team, "personas" | "application">,
  workflows: Workflows,
  skipped: readonly string[],
): Promise<Step[]> {
  const { target, prune } = context;
  const wanted = file.application.publications;
  const team = nameLabel(context.team);
  const existing = await listPublications(target);
  const steps = wanted.map((entry): Step => {
    const { name } = entry;
    const found = existing.find((each) => each.name === name);
    if (found !== undefined && found.team !== team) {
      const next = `rename it in the team file, or run cotal agent unpublish ${name}`;
      throw notExecuted(ErrorCode.AlreadyExists, `${name} is already published outside this team`, next);
    }
    const publication = { ...toPublication(context, entry, workflows), team };
    const isSame = found !== undefined && contentOf(found) === contentOf(publication);
    const apply = async (): Promise<{ url: string }> => {
      if (!isSame) await setPublication(target, publication);
      return { url: await (entry.mcp === true ? waitUntilServedOverMcp : waitUntilServed)(target, name) };
    };
    const change = found === undefined ? "create" : "update";
    const hasNoCaller = entry.issuer === undefined && entry.callers.every((caller) => skipped.includes(caller));
    const detail = hasNoCaller ? "nobody can call it, because its callers are revoked" : undefined;
    return { type: "publication", name, action: isSame ? "keep" : change, detail, apply };
  });
  const work = createWorkFinder(context, file);
  const surplus = existing
    .filter((each) => each.team === team && wanted.every(({ name }) => name !== each.name))
    .map((publication) => {
      const remove = async (): Promise<void> => {
        await removePublication(target, publication.name);
      };
      return removal("publication", publication.name, prune, remove, () => work.ofPublication(publication));
    });
  return [...steps, ...surplus];
}

/** A misspelt role would replace a working publication with one whose tasks wait for a day. */
export async function assertRolesAreHeld(
  { client }: ApplicationContext,
  { personas, application }: Pick<Team, "personas" | "application">,
): Promise<void> {
  const declared = new Set([...personas, ...application.actors].map(({ role }) => role));
  const others = application.publications.filter(({ role }) => role !== undefined && !declared.has(role));
  if (others.length === 0) return;
  const actors = await listActiveActors(client);
  const unheld = others.find(({ role }) => actors.every((actor) => actor.role !== role));
  if (unheld === undefined) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `nobody has the role ${unheld.role} of the publication ${unheld.name}`,
    "correct the role, or give it to an agent or an actor",
  );
}

/** Leaves out the time, and fields without a value. */
const contentOf = (publication: Publication): string =>
  canonicalJson(JSON.parse(JSON.stringify({ ...publication, publishedAt: undefined })));

function toPublication({ owner }: ApplicationContext, entry: TeamPublication, workflows: Workflows): Publication {
  const { name, description = name, agent = "", role, checkpoints = [], rate = DEFAULT_CALLS_PER_MINUTE } = entry;
  const addressOf = (actor: string): string => (actor.includes(".") ? actor : dotForm({ owner, actor }));
  const [provider, frontEnds] = [providerOf(entry), (entry.trust ?? []).map(addressOf)];
  const start = workflows.get(entry);
  const member = role === undefined ? { agent: addressOf(defaultAgentName(agent)) } : { role };
  return {
    name,
    description,
    to: start === undefined ? member : { start, checkpoints },
    callers: entry.callers.map(addressOf),
    people: provider !== undefined || frontEnds.length > 0 ? { owner, provider, frontEnds } : undefined,
    callsPerMinute: rate,
    maxOpenMessages: entry.maxOpen,
    mcp: entry.mcp || undefined,
    chat: entry.chat || undefined,
    onlyRestrictedSecrets: entry.fullSecrets !== true,
    publishedAt: Date.now(),
  };
}
