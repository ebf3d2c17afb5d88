/** Runs a journal that kills its own process at one write. Arguments: state directory, server, `before` or `after`, number. */
import { runJournal } from "../../support/endpoints/journal.ts";

const [state = "", url = "", when, at] = process.argv.slice(2);
const kill = (): void => void process.kill(process.pid, "SIGKILL");
process.on("disconnect", kill);
await runJournal({ state, url }, { at: Number(at), when: when === "before" ? when : "after", kill });
