/**
 * A workflow host that lets each run store one step record, and then kills itself. Arguments: the server, the state
 * directory, and whether to stop `before` the next append or `after` this one.
 */
import { crashAtEachAppend, openTestHost } from "./workflow-host.ts";

const [url = "", state = "", when = ""] = process.argv.slice(2);
/** Gives the other runs time to reach their own appends. */
const KILL_DELAY_MS = 150;

const crash = (): Promise<never> =>
  new Promise(() => setTimeout(() => process.kill(process.pid, "SIGKILL"), KILL_DELAY_MS));

await openTestHost({ url, state }, { wrapJournal: (writer) => crashAtEachAppend(writer, when, crash) });
