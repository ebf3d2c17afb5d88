/** The console's procedures for the board of a plan. */
import { LRUCache } from "lru-cache";
import { z } from "zod";
import { PlanClient } from "../../cli/plan/board.ts";
import { TaskFields } from "../../cli/plan/updates.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { RunArgs } from "../../../shared/workflows/contract/shapes.ts";
import { procedure } from "../../../console/server/api/procedure.ts";

const CACHED_PLANS = 8;
const caches = new WeakMap<Session, LRUCache<string, PlanClient>>();

/** A client reads only what has changed since its last call. */
function planOf(session: Session, runId: string): PlanClient {
  const cache = caches.get(session) ?? new LRUCache<string, PlanClient>({ max: CACHED_PLANS });
  const plan = cache.get(runId) ?? new PlanClient(session, runId);
  caches.set(session, cache.set(runId, plan));
  return plan;
}

const tasks = z.array(TaskFields).optional();
const ids = z.array(z.string()).optional();

export const PLANS = {
  board: procedure(RunArgs, async ({ session }, { runId }) => {
    const { agents: _agents, run: _run, ...board } = await planOf(session, runId).read();
    return board;
  }),
  editPlan: procedure(
    RunArgs.extend({ add: tasks, change: tasks, retry: ids, drop: ids, accept: ids }),
    async ({ session }, { runId, ...edit }) => {
      await planOf(session, runId).edit(edit);
      return {};
    },
  ),
};
