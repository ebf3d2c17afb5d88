/**
 * Has an agent work out how a project is set up and tested. `cotal do` runs this when its user asks for that, and then
 * verifies the answer itself. The agent's worktree is discarded.
 */
import { asStepError } from "./lib/errors.ts";
import { excerptOf, paragraphs } from "./lib/text.ts";
import { prepareWorktree, removeWorktree } from "./lib/worktrees.ts";

/** `packagePath` is empty for the whole project. `problem` completes "because". */
type Input = { readonly persona: string; readonly packagePath: string; readonly problem: string };

const WORKTREE = "commands";

function promptFor({ packagePath, problem }: Input): string {
  return paragraphs(
    `Work out how to run the tests of ${packagePath === "" ? "this project" : `the package in ${packagePath}`}. ` +
      "Read its CI files, instructions and manifests, and try your commands. Your edits are discarded.",
    `You are asked because ${excerptOf(problem, 3000)}`,
    "Answer with two shell commands, which will run in the current directory of a new checkout.\n" +
      "- check: builds whatever the tests need, runs the real tests once, and exits with 0 only if they pass.\n" +
      "- setup: installs the dependencies into the checkout. Leave it empty if those that are here are enough.\n" +
      "Neither may use sudo, or change anything outside the checkout.",
  );
}

async function tryToRemoveWorktree(): Promise<void> {
  try {
    await removeWorktree(WORKTREE, run().id);
  } catch (error) {
    log(`The worktree was not removed: ${asStepError(error).message}`);
  }
}

const input = cotal.input as Input;
// Clean-ups run in reverse order, so the agent stops before its worktree is removed.
cotal.defer(() => tryToRemoveWorktree(), { name: "worktree" });
await prepareWorktree(WORKTREE, input.persona, {});
const agent = await spawn(input.persona, { name: "coder", worktree: WORKTREE });
cotal.defer(() => cotal.despawn(agent), { name: "agent" });
const schema = { setup: "string", check: "string" } as const;
cotal.output(await ask(agent, { name: "commands", prompt: promptFor(input), schema, attempts: 3 }));
