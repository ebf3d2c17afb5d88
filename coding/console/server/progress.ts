/** The console's procedures for watching a task, and for talking to its coder. */
import { LRUCache } from "lru-cache";
import { z } from "zod";
import { TaskClient } from "../../cli/progress/client.ts";
import type { TaskProgress } from "../../cli/progress/stage.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { RunArgs } from "../../../shared/workflows/contract/shapes.ts";
import { procedure } from "../../../console/server/api/procedure.ts";

const CACHED_TASKS = 64;
const caches = new WeakMap<Session, LRUCache<string, TaskClient>>();

/** A client reads only what has changed since its last call, and remembers the messages that it has sent. */
function clientOf(session: Session, runId: string): TaskClient {
  const cache = caches.get(session) ?? new LRUCache<string, TaskClient>({ max: CACHED_TASKS });
  const client = cache.get(runId) ?? new TaskClient(session, runId);
  caches.set(session, cache.set(runId, client));
  return client;
}

export const PROGRESS = {
  progress: procedure(RunArgs, async ({ session }, { runId }): Promise<TaskProgress & { hasEnded: boolean }> => {
    const { run, steps: _steps, ...progress } = await clientOf(session, runId).read();
    return { ...progress, hasEnded: run.endedAt !== undefined };
  }),
  messageCoder: procedure(RunArgs.extend({ text: z.string() }), async ({ session }, { runId, text }) => {
    await clientOf(session, runId).message(text);
    return {};
  }),
  interruptCoder: procedure(RunArgs, async ({ session }, { runId }) => {
    await clientOf(session, runId).interrupt();
    return {};
  }),
  workSoFar: procedure(RunArgs, ({ session }, { runId }) => clientOf(session, runId).workSoFar()),
};
