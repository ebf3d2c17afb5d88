/** Shows the stages of a plan, and of each of its tasks that is under way. */
import type { Session } from "../../../shared/sdk/session/types.ts";
import { retryOutages } from "../../../shared/workflows/client/runs.ts";
import { TaskClient } from "../progress/client.ts";
import type { WatchedTask } from "../progress/keys.ts";
import { keysLine } from "../progress/lines.ts";
import { StagePrinter, layoutOf } from "../progress/printer.ts";
import type { Screen } from "../progress/screen.ts";
import type { Board } from "./board.ts";

type Watcher = { readonly id: string; readonly client: TaskClient; readonly printer: StagePrinter };
/** `lines` go below the plan's table, and `tasks` can take keys. */
export type PlanStages = { readonly lines: readonly string[]; readonly tasks: readonly WatchedTask[] };

/** The tasks share these lines for their tool calls and output. */
const MAX_DETAIL_LINES = 8;

/** Returns a function that prints the stages that have become final, and returns the others. */
export function planStagesReader(
  session: Session,
  runId: string,
  screen: Screen,
): (board: Board) => Promise<PlanStages> {
  const watch = (id: string, run: string, prefix: string): Watcher => ({
    id,
    client: new TaskClient(session, run),
    printer: new StagePrinter(session, screen, prefix),
  });
  const plan = watch("", runId, "");
  /** By the id of the task's run. A watcher is replaced with undefined once it has shown the end of that run. */
  const watchers = new Map<string, Watcher | undefined>();
  return async (board) => {
    for (const { id, state, runs } of board.tasks) {
      const run = runs.at(-1);
      if ((state === "working" || state === "needs-you") && run !== undefined && !watchers.has(run))
        watchers.set(run, watch(id, run, `Task ${id}: `));
    }
    const open = [...[...watchers.values()].filter((watcher) => watcher !== undefined), plan];
    const read = await Promise.all(
      open.map(async (watcher) => ({ ...watcher, progress: await retryOutages(() => watcher.client.read(), {}) })),
    );
    for (const { printer, progress } of read) await printer.printFinal(progress);
    const running = read.filter(({ progress }) => progress.run.endedAt === undefined);
    for (const { progress } of read)
      if (progress.run.endedAt !== undefined) watchers.set(progress.run.runId, undefined);

    const busy = running.filter(({ progress }) => progress.stages.some(({ state }) => state === "running"));
    const share = Math.floor(MAX_DETAIL_LINES / Math.max(1, busy.length));
    const tasks = running.filter(({ client }) => client !== plan.client);
    const keys = keysLine(
      tasks.map(({ progress }) => progress),
      layoutOf(screen),
    );
    return { tasks, lines: [...running.flatMap(({ printer, progress }) => printer.liveLines(progress, share)), keys] };
  };
}
