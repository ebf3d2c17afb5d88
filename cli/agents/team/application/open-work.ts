/**
 * Finds the work that is open when `--prune` removes something, and what then happens to it.
 *
 * Invariant: what cannot be read is reported as a gap. It neither stops the removal, nor passes for an absence of work.
 */
import type { Publication } from "../../../../shared/a2a/contract/publications.ts";
import type { Team } from "../../../../shared/agents/files/team-file.ts";
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../../shared/core/contract/principals.ts";
import { callBuiltin } from "../../../../shared/endpoints/client/caller.ts";
import { EndpointName } from "../../../../shared/endpoints/contract/wire/names.ts";
import type { PublicActor } from "../../../../shared/identity/contract/shapes.ts";
import { runActor } from "../../../../shared/identity/rows/runs.ts";
import type { RequestEntry } from "../../../../shared/requests/contract/admin.ts";
import { WORKFLOW_CLUSTER } from "../../../../shared/workflows/contract/commands.ts";
import type { RunSummary } from "../../../../shared/workflows/contract/shapes.ts";
import { listActiveActors } from "../../../identity/list-actors.ts";
import { listRequests } from "../../../requests/operator/connection.ts";
import { type ApplicationContext, belongsToTeam } from "./context.ts";
import type { OpenWork, WorkItem } from "./steps.ts";

type Wanted = Pick<Team, "personas" | "application">;

type Snapshot = {
  readonly runs: readonly RunSummary[];
  readonly requests: readonly RequestEntry[];
  /** The roles that still have a holder once the file has been applied. */
  readonly heldRoles: ReadonlySet<string | undefined>;
  readonly gaps: readonly string[];
};

/** Reads the space once, when it is first asked. */
export type WorkFinder = {
  readonly ofActor: (row: PublicActor) => Promise<OpenWork>;
  readonly ofPublication: (publication: Publication) => Promise<OpenWork>;
};

const REQUEST_SEARCH_MS = 15_000;
const RUNS_PER_PAGE = 200;

/** The actors that the team has created, and that its file no longer has. */
export const surplusActors = (context: ApplicationContext, { application }: Wanted): PublicActor[] =>
  [...context.actors.values()]
    .filter((row) => row.state === "active" && row.kind !== "managed" && belongsToTeam(context, row))
    .filter((row) => application.actors.every(({ name }) => name !== row.actor));

export function createWorkFinder(context: ApplicationContext, wanted: Wanted): WorkFinder {
  const removed = surplusActors(context, wanted).flatMap((row) => withDescendants(context, row));
  let snapshot: Promise<Snapshot> | undefined;
  const read = (): Promise<Snapshot> => (snapshot ??= readSnapshot(context, wanted, removed));
  return {
    ofActor: async (row) => {
      const [found, ending] = [await read(), withDescendants(context, row)];
      const agents = ending.filter(({ kind }) => kind === "managed");
      const items = [
        ...found.runs.filter((run) => isStartedBy(run, ending)).map((run) => runItem(run, "fails")),
        ...found.requests.flatMap((request) => endedRequestItem(request, ending, found) ?? []),
        ...agents.map(({ actor }): WorkItem => ({ type: "agent", id: actor, outcome: "loses-access" })),
      ];
      return { items, gaps: found.gaps };
    },
    ofPublication: async ({ name, to, callers }) => {
      const found = await read();
      // The operator cannot see through which publication a run came.
      const isOwn = (run: RunSummary): boolean =>
        "start" in to && run.name === to.start.name && callers.includes(run.startedBy) && run.parent === undefined;
      const items = [
        ...found.runs.filter(isOwn).map((run) => runItem(run, isStartedBy(run, removed) ? "fails" : "unreachable")),
        ...found.requests
          .filter(({ publication }) => publication === name)
          .map((request) => endedRequestItem(request, removed, found) ?? requestItem(request, "unreachable")),
      ];
      return { items, gaps: found.gaps };
    },
  };
}

/** An actor cannot sign in without its parent. */
function withDescendants(context: ApplicationContext, row: PublicActor): PublicActor[] {
  const children = [...context.actors.values()].filter(
    ({ state, parent }) => state === "active" && parent?.lifecycleUid === row.lifecycleUid,
  );
  return [row, ...children.flatMap((child) => withDescendants(context, child))];
}

const isAmong = (address: string | undefined, actors: readonly PublicActor[]): boolean =>
  actors.some((row) => dotForm(row) === address);

const isStartedBy = ({ startedBy }: RunSummary, actors: readonly PublicActor[]): boolean => isAmong(startedBy, actors);

/** Returns undefined if the end of these actors does not affect the request. */
function endedRequestItem(
  request: RequestEntry,
  ending: readonly PublicActor[],
  found: Snapshot,
): WorkItem | undefined {
  const { sender, to, agent } = request;
  const isOfEndingRun = (run: RunSummary): boolean =>
    isStartedBy(run, ending) && sender.endsWith(`.${runActor(run.runId)}`);
  if (isAmong(sender, ending) || found.runs.some(isOfEndingRun)) return requestItem(request, "cancelled");
  if ("agent" in to) return isAmong(to.agent, ending) ? requestItem(request, "fails") : undefined;
  const isHeld = found.heldRoles.has(to.role);
  if (isAmong(agent, ending)) return requestItem(request, isHeld ? "moves" : "no-holder");
  const losesLastHolder = agent === undefined && !isHeld && ending.some(({ role }) => role === to.role);
  return losesLastHolder ? requestItem(request, "no-holder") : undefined;
}

const runItem = ({ runId, name, state }: RunSummary, outcome: WorkItem["outcome"]): WorkItem => ({
  type: "run",
  id: runId,
  name,
  state,
  outcome,
});

const requestItem = ({ id, state }: RequestEntry, outcome: WorkItem["outcome"]): WorkItem => ({
  type: "request",
  id,
  state,
  outcome,
});

async function readSnapshot(
  context: ApplicationContext,
  wanted: Wanted,
  removed: readonly PublicActor[],
): Promise<Snapshot> {
  const gaps: string[] = [];
  const orGap = <T>(what: string, reading: Promise<T[]>): Promise<T[]> =>
    reading.catch((thrown: unknown) => {
      gaps.push(`${what} could not be checked: ${toCotalError(thrown).message}`);
      return [];
    });
  const readRequests = async (): Promise<RequestEntry[]> => {
    const filter = { states: ["waiting" as const, "working" as const] };
    const { requests, cursor } = await listRequests(
      context.client.call,
      filter,
      { limit: Infinity },
      REQUEST_SEARCH_MS,
    );
    if (cursor !== undefined) gaps.push("only the most recently changed requests were checked");
    return requests;
  };
  const [runs, requests, actors] = await Promise.all([
    orGap("open runs", readOpenRuns(context)),
    orGap("open requests", readRequests()),
    orGap("the holders of roles", listActiveActors(context.client)),
  ]);
  // The file says which of the team's own actors and agents stay.
  const others = actors.filter((row) => !belongsToTeam(context, row) && !isAmong(dotForm(row), removed));
  const holders = [...wanted.personas, ...wanted.application.actors, ...others];
  return { runs, requests, heldRoles: new Set(holders.map(({ role }) => role)), gaps };
}

async function readOpenRuns({ client }: ApplicationContext): Promise<RunSummary[]> {
  const registered = await client.endpoints.endpoints();
  // A space need not have a workflow host.
  if (registered.every(({ endpoint }) => endpoint !== EndpointName.Workflow)) return [];
  const filter = { states: ["running", "waiting", "paused"], limit: RUNS_PER_PAGE };
  const runs: RunSummary[] = [];
  let cursor: string | undefined;
  do {
    const args = cursor === undefined ? filter : { ...filter, cursor };
    const page = await callBuiltin(client.call, WORKFLOW_CLUSTER, "run-list", args);
    runs.push(...page.runs);
    ({ cursor } = page);
  } while (cursor !== undefined);
  return runs;
}
