/** The roles that the user can ask. */
import { type Me, type Result, call } from "../data/api.ts";
import { useLive, useQuery } from "../data/live.ts";

type Agents = Result<"agents">["agents"];

/**
 * Returns them in alphabetical order, or `undefined` until they are known. They are those of online peers, and of the
 * user's managed agents, which may be on standby or restarting. A workflow run's own agents are no team.
 */
export function useRoles(me: Me): string[] | undefined {
  const hasManager = me.auth !== "open";
  const peers = useQuery("peers", {}, ["peers"]);
  const loadAgents = async (): Promise<Agents> =>
    hasManager ? (await call("agents", {}, { topics: ["agents"] })).agents : [];
  const agents = useLive("", loadAgents, hasManager ? ["agents"] : []);
  if ([peers, agents].some(({ data, error }) => data === undefined && error === undefined)) return undefined;
  const managed = agents.data ?? [];
  const ofRuns = managed
    .filter(({ run }) => run !== undefined)
    .map(({ owner, name, actor = name }) => `${owner}.${actor}`);
  const holders = [
    ...managed.filter(({ run }) => run === undefined),
    ...(peers.data ?? []).filter(({ id }) => id !== me.id && !ofRuns.includes(id)),
  ];
  return [...new Set(holders.flatMap(({ role }) => role ?? []))].toSorted();
}
