/** Performs one job in a process that a test can kill. Its arguments are the root, the job's id, and its step as JSON. */
import type { Step } from "../../../coding/manager/host-api.ts";
import { openTestWorkspace } from "./workspace.ts";

const [root = "", jobId, step = ""] = process.argv.slice(2);
const workspace = openTestWorkspace(root);
await workspace.outcomeOf(JSON.parse(step) as Step, jobId);
console.log(process.resourceUsage().maxRSS);
workspace.close();
