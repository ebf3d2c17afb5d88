/** Finds out who may write to a repository, because only their comments may instruct a coder. */
import { z } from "zod";
import { type Forge, User, listOf } from "../../../forge/forge.ts";
import { unlessStatus } from "../../../forge/http.ts";
import { isSameName } from "../../../../shared/workflows/contract/forge-events.ts";
import type { Remark } from "./remarks.ts";

const WRITE_ACCESS = ["write", "admin", "owner"];
/** In an organisation, GitHub calls each maintainer a `MEMBER`. */
const MAINTAINERS = ["OWNER", "MEMBER", "COLLABORATOR"];

const Permission = z.object({ permission: z.string() });
/** A team of Gitea has a level of access for each part of a repository, such as `repo.code`. */
const Team = z.object({ id: z.number(), name: z.string(), units_map: z.record(z.string(), z.string()).nullish() });
type Team = z.infer<typeof Team>;

export type Author = Pick<Remark, "author" | "association" | "isOfficialReviewer">;
/** `unknown` means that the forge does not tell this account. */
export type WriteAccess = "yes" | "no" | "unknown";

const answer = (isWriter: boolean): WriteAccess => (isWriter ? "yes" : "no");

export async function writeAccessOf(forge: Forge, who: Author): Promise<WriteAccess> {
  if (isSameName(who.author, forge.address.owner)) return "yes";
  const stated = await statedAccess(forge, who.author);
  if (stated === "yes") return stated;
  // For the member of a team, Gitea can state `read` although the team may write the code.
  if (forge.kind === "gitea") return accessOnGitea(forge, who, stated);
  // GitHub states permissions only to writers, and someone who contributes from a fork is none.
  return stated === "unknown" ? answer(MAINTAINERS.includes(who.association)) : stated;
}

async function statedAccess(forge: Forge, login: string): Promise<WriteAccess> {
  const path = `/collaborators/${encodeURIComponent(login)}/permission`;
  try {
    const found = await forge.call("GET", path, Permission).catch(unlessStatus(404));
    return answer(WRITE_ACCESS.includes(found?.permission ?? ""));
  } catch (thrown) {
    unlessStatus(403)(thrown);
    return "unknown";
  }
}

/** Gitea shows everyone a repository's assignees. Those are its writers, and the members of teams that may only read. */
async function accessOnGitea(forge: Forge, who: Author, stated: WriteAccess): Promise<WriteAccess> {
  const teams = await teamsOf(forge);
  if (teams?.length === 0 && stated === "no") return stated;
  const assignees = await forge.list("/assignees", listOf(User));
  if (!assignees.some((user) => isSameName(user?.login, who.author))) return "no";
  if (who.isOfficialReviewer) return "yes";
  if (teams === undefined) return "unknown";

  const writing = await membershipIn(forge, teams.filter(mayWrite), who.author);
  if (writing === "yes") return "yes";
  const reading = await membershipIn(forge, teams.filter(mayOnlyRead), who.author);
  if (reading === "no") return "yes";
  return writing === "no" && stated === "no" ? "no" : "unknown";
}

const mayWrite = ({ units_map: levels }: Team): boolean => WRITE_ACCESS.includes(levels?.["repo.code"] ?? "");
const mayOnlyRead = (team: Team): boolean => !mayWrite(team) && team.units_map?.["repo.pulls"] !== "none";

/** Returns `undefined` if this account may not list them. A person's repository answers with 405, and has none. */
async function teamsOf(forge: Forge): Promise<Team[] | undefined> {
  const isPersonal = (thrown: unknown): Team[] => unlessStatus(405)(thrown) ?? [];
  return forge.list("/teams", listOf(Team)).catch(isPersonal).catch(unlessStatus(403, 404));
}

/** Only a team's members and the organisation's owners may list its members, and only with `read:organization`. */
const membersOf = (forge: Forge, { id }: Team): Promise<z.infer<typeof User>[] | undefined> =>
  forge.listOnSite(`/teams/${id}/members`, listOf(User)).catch(unlessStatus(403, 404));

async function membershipIn(forge: Forge, teams: readonly Team[], login: string): Promise<WriteAccess> {
  const lists = await Promise.all(teams.map((team) => membersOf(forge, team)));
  if (lists.some((members) => members?.some((user) => isSameName(user?.login, login)))) return "yes";
  return lists.includes(undefined) ? "unknown" : "no";
}

/** Names the teams whose members this account cannot tell from those of a team that may write. */
export async function hiddenReadingTeams(forge: Forge): Promise<string[]> {
  const teams = forge.kind === "gitea" ? ((await teamsOf(forge)) ?? []).filter(mayOnlyRead) : [];
  const lists = await Promise.all(teams.map((team) => membersOf(forge, team)));
  return teams.filter((_team, index) => lists[index] === undefined).map(({ name }) => name);
}

export const HOW_TO_SHOW_TEAMS =
  "add the account to the repository's teams and give its token read:organization, or have reviewers choose Request changes";
