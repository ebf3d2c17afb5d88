/**
 * A workflow host that lets each run store one step record, and then kills itself. Arguments: the server, the state
 * directory, and whether to stop `before` the next append or `after` this one.
 */
import { interceptSteps, openTestHost } from "../../support/workflows/workflow-host.ts";

const [url = "", state = "", when = ""] = process.argv.slice(2);
/** Gives the other runs time to reach their own appends. */
const KILL_DELAY_MS = 150;

const crash = (): Promise<never> =>
  new Promise(() => setTimeout(() => process.kill(process.pid, "SIGKILL"), KILL_DELAY_MS));

/** Counted for the whole process, because a run that waits is unloaded and gets a new driver. */
const appended = new Set<string>();

async function appendOnce(append: () => Promise<number>, record: string): Promise<number> {
  const { run } = JSON.parse(record) as { run: string };
  if (appended.has(run)) return crash();
  appended.add(run);
  const seq = await append();
  return when === "after" ? crash() : seq;
}

await openTestHost({ url, state }, { wrapJournal: (writer) => interceptSteps(writer, appendOnce) });
