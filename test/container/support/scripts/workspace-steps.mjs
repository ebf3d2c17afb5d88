// Runs in the manager's image for clones.slow.test.ts. It opens a workspace with separate users, as a restarted manager
// does, performs the step in its argument, and prints the outcome. With `shared`, it makes linked worktrees instead.
import { agentUsers } from "../../../../services/manager/host/users.ts";
import { openTestWorkspace } from "../../../coding/support/workspace.ts";

const { root, step, shared, ...settings } = JSON.parse(process.argv[2]);
const users = shared ? undefined : agentUsers("/tmp/homes");
if (shared) process.umask(0);
const workspace = openTestWorkspace(root, "", { users, ...settings });
const { worktrees, operations } = workspace;
await worktrees.recover();

async function perform() {
  if (step.kind === "problems") {
    const problems = await worktrees.tools.clones.problems();
    return problems[0]?.message.includes("not been checked yet") ? perform() : problems;
  }
  if (step.kind === "sequence") return Array.fromAsync(step.args, workspace.perform);
  if (step.kind === "reviewer") {
    const [record] = worktrees.records.find(step.args);
    const goal = { caller: { principal: { owner: "owner" } }, args: { run: record.run, persona: "reviewer" } };
    await worktrees.ensure(record, goal, undefined, [{ agent: step.args.agent }]);
    return `${record.path}+reviewer`;
  }
  if (step.kind === "remove") return operations.removeWorktree({ owner: "owner", ...step.args });
  return workspace.perform(step);
}
console.log(JSON.stringify(await perform()));
process.exit();
