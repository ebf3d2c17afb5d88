/** The action `reserve`: assigns a run to the manager with the most free slots, and waits while all are full. */
import { randomUUID } from "node:crypto";
import type { ReserveAnswer, ReserveArgs } from "../../contract/assignments.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { ErrorCode, Outcome, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import type { ActionContext } from "../../../shared/endpoints/server/handlers.ts";
import { runActor } from "../../../shared/identity/rows/runs.ts";
import { isTransient } from "../../../services/manager/errors.ts";
import type { HostResult } from "../../../services/manager/host-api.ts";
import { actsForAgent } from "../../../services/manager/routing/access.ts";
import type { Gathered } from "../../../services/manager/routing/fleet.ts";
import { poll } from "../../../services/manager/routing/goals.ts";
import { place, placedRun } from "../../../services/manager/routing/placement.ts";
import { queuePollMs } from "../../../services/manager/routing/queue-poll.ts";
import {
  WAIT_FOR_MANAGER_MS,
  assertOneRepository,
  managersAmong,
  managersOfRun,
  awaitsManagerOf,
} from "../routing/repositories.ts";
import type { TaskRouting } from "../routing/context.ts";
import type { Assignment, AssignmentRow } from "./rows.ts";
import { canMove, onAssignedManager } from "./routes.ts";
import { absentManagers } from "./unserved.ts";

/** How long a run waits for managers that have never made it an offer, and may have been removed. */
const RESTART_MS = 600_000;

type Offer = HostResult<"offerSlots"> & { readonly manager: string; readonly isRemote: boolean };

/** What one goal has learnt so far. */
type Search = {
  readonly args: ReserveArgs;
  readonly caller: Caller;
  readonly row: AssignmentRow;
  /** The repository of the managers in whose queue the run is. It waits for those, even while they restart. */
  source?: string;
  queuedAt?: readonly string[];
  lastOfferAt: number;
  queueLength: number;
};

export async function reserve(context: TaskRouting, args: ReserveArgs, action: ActionContext): Promise<ReserveAnswer> {
  const { caller, acceptedAt, signal } = action;
  const { run, agents, personas = [], commands = [] } = args;
  const { owner, actor } = caller.principal;
  if (runActor(run) !== actor)
    throw notExecuted(ErrorCode.PermissionDenied, "only a workflow run can reserve a manager, and only for itself");
  const row: AssignmentRow = { v: 1, run, owner, group: run, agents, personas, commands, since: acceptedAt };
  const search: Search = { args, caller, row, lastOfferAt: Date.now(), queueLength: 0 };
  const attempt = async (): Promise<ReserveAnswer | undefined> => {
    const isRestricted = args.repository !== undefined || (args.beside ?? run) !== run;
    if (isRestricted && (await actsForAgent(context, caller))) {
      const message =
        "a run that a managed agent started cannot choose a repository, or use the worktree of another run";
      throw notExecuted(ErrorCode.PermissionDenied, message, "ask its owner");
    }
    const answer = await tryToReserve(context, search);
    if (answer?.manager !== undefined && args.repository !== undefined)
      await place(context, placedRun(caller), answer.manager);
    if (answer === undefined) await pause(queuePollMs(search.queueLength), signal);
    return answer;
  };
  return (await poll(attempt, Infinity, signal).finally(() => context.unservedRuns.delete(run))) ?? {};
}

/** Returns `undefined` if the run must wait. */
async function tryToReserve(context: TaskRouting, search: Search): Promise<ReserveAnswer | undefined> {
  const { assignments } = context.state;
  const { owner, run, agents } = search.row;
  const { beside } = search.args;
  const own = await assignments.ofRun(owner, run);
  if (own !== undefined && own.agents !== agents) await assignments.update(run, () => ({ agents }));
  const related = own ?? (beside === undefined ? undefined : await assignments.ofRun(owner, beside));
  if (!canMove(related)) return chooseManager(context, search, related);

  const row = { ...search.row, group: related.group };
  if (own === undefined) await assignments.create(row);
  const { location } = related;
  return onAssignedManager(context, { ...row, location }, "with-slots", async () => ({ manager: location.manager }));
}

async function chooseManager(
  context: TaskRouting,
  search: Search,
  related: Assignment | undefined,
): Promise<ReserveAnswer | undefined> {
  const { args, row, caller } = search;
  // `managersOfRun` would wait for the manager that `use-repository` chose, which may be lost while the run is queued.
  const ofRun = (related ?? args.repository) === undefined ? await managersOfRun(context, caller) : undefined;
  const only = related === undefined ? ofRun : [related.location.manager];
  const { offers, silent, gathered } = await gatherOffers(context, search, only);
  if (offers.length === 0) {
    const { lastOfferAt, source } = search;
    const absent = (only ?? args.repository) === undefined ? await absentManagers(context, gathered) : [];
    const unanswered = gathered.failures.filter(({ error }) => isTransient(error)).map(({ manager }) => manager);
    const managers = search.queuedAt ?? (unanswered.length > 0 ? unanswered : absent);
    context.unservedRuns.set(row.run, { owner: row.owner, managers });
    if (absent.length > 0 && Date.now() < lastOfferAt + RESTART_MS) return undefined;
    const isExpected = silent === "slow" || source !== undefined || (silent === "down" && only !== undefined);
    if (isExpected && Date.now() < lastOfferAt + WAIT_FOR_MANAGER_MS) return undefined;
    if (args.repository === undefined || only !== undefined) return {};
    if (await awaitsManagerOf(context, row.owner, args.repository, lastOfferAt)) return undefined;
    // Its manager may have started since it was asked for an offer.
    return (await gatherOffers(context, search, only)).offers.length === 0 ? {} : undefined;
  }
  context.unservedRuns.delete(row.run);
  if ((only ?? args.repository) === undefined && !offers.some(({ hasRun }) => hasRun)) {
    const managers = offers.map(({ manager }) => manager);
    await assertOneRepository(context, row.owner, managers);
  }
  search.lastOfferAt = Date.now();
  const candidates = candidatesAmong(offers, row.agents);
  search.queuedAt = candidates.map(({ manager }) => manager);
  for (const offer of candidates) {
    search.source = offer.source;
    search.queueLength = offer.queued;
    if (await context.fleet.call(offer.manager, "reserveSlots", row)) return assign(context, search, offer, candidates);
  }
  return undefined;
}

/** `silent` is `slow` if one of the space's own managers timed out, and otherwise `down` if any manager did not answer. */
async function gatherOffers(
  { fleet, state }: TaskRouting,
  { args: { repository, beside }, row, source }: Search,
  only: readonly string[] | undefined,
): Promise<{ offers: Offer[]; gathered: Gathered<unknown>; silent?: "slow" | "down" }> {
  const gathered = await fleet.gather("offerSlots", { ...row, beside }, { owner: row.owner, only });
  const { answers, failures } = gathered;
  const isRemote = async (manager: string): Promise<boolean> => (await state.remote(manager)) !== undefined;
  const served = answers.flatMap(({ result }) => result.served);
  const ofRepository = repository === undefined ? undefined : managersAmong(served, repository);
  const offers: Offer[] = [];
  for (const { manager, result } of answers) {
    const isEligible = (ofRepository?.includes(manager) ?? true) && result.source === (source ?? result.source);
    if (isEligible) offers.push({ ...result, manager, isRemote: await isRemote(manager) });
  }
  const unanswered = failures.filter(({ error }) => isTransient(error));
  for (const { manager, error } of unanswered)
    if (error.outcome === Outcome.Unknown && !(await isRemote(manager))) return { offers, gathered, silent: "slow" };
  return unanswered.length === 0 ? { offers, gathered } : { offers, gathered, silent: "down" };
}

/** Returns the managers to try, best first. They all have one repository, so free slots never decide which it is. */
function candidatesAmong(offers: readonly Offer[], agents: number): Offer[] {
  const preferences: ((offer: Offer) => boolean)[] = [
    ({ hasRun }) => hasRun,
    ({ capacity }) => capacity > 0,
    ({ isConfigured }) => isConfigured,
    ({ isRemote }) => !isRemote,
    (offer) => offer.source === remaining[0]?.source,
    ({ capacity }) => capacity >= agents,
  ];
  let remaining = offers.toSorted((a, b) => a.manager.localeCompare(b.manager));
  for (const isPreferred of preferences) if (remaining.some(isPreferred)) remaining = remaining.filter(isPreferred);
  return remaining.toSorted((a, b) => b.freeSlots - a.freeSlots);
}

/** Stores the choice. Returns `undefined` if another attempt at the goal has stored a different one. */
async function assign(
  { state: { assignments }, fleet }: TaskRouting,
  { row, args }: Search,
  chosen: Offer,
  candidates: readonly Offer[],
): Promise<ReserveAnswer | undefined> {
  const { owner, run } = row;
  // The worktrees of `beside` are not in the store, or this run would have joined its group.
  const isMovable = chosen.isConfigured && !chosen.isRemote && args.beside === undefined;
  const source = isMovable ? chosen.source : undefined;
  const location = { manager: chosen.manager, token: randomUUID(), source, formerManagers: [], isRestored: true };
  await assignments.create({ ...row, location });
  const assigned = (await assignments.ofRun(owner, run))?.location.manager;
  // A manager that misses this drops the run from its queue by itself.
  const others = candidates.map(({ manager }) => manager).filter((manager) => manager !== assigned);
  await fleet.gather("releaseSlots", { run }, { owner, only: others });
  return assigned === chosen.manager ? { manager: assigned } : undefined;
}
