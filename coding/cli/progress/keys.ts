/** What the keys do while a task runs: send a message, interrupt the coder, and show the work so far. */
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { colourDiff } from "../../../cli/core/output/diff.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { oneLine } from "../../../cli/core/output/text.ts";
import { readKey, readLine, readText } from "../../../cli/workflows/run/keyboard.ts";
import type { TaskClient } from "./client.ts";
import type { Screen } from "./screen.ts";
import type { TaskProgress } from "./stage.ts";

/** `id` names one of the tasks of a plan. */
export type WatchedTask = { readonly id: string; readonly client: TaskClient; readonly progress: TaskProgress };

type Action = {
  readonly needs: "canMessage" | "canInterrupt" | "canDiff";
  readonly perform: (client: TaskClient, out: Output) => Promise<void>;
};

const NEVER = new AbortController().signal;
const ACTIONS: ReadonlyMap<string, Action> = new Map([
  ["m", { needs: "canMessage", perform: sendMessage }],
  ["i", { needs: "canInterrupt", perform: interrupt }],
  ["d", { needs: "canDiff", perform: showDiff }],
]);

/** Ignores a key that none of the tasks offers. Prints errors instead of rejecting. */
export async function handleKey(key: string | undefined, tasks: readonly WatchedTask[], screen: Screen): Promise<void> {
  const action = ACTIONS.get(key ?? "");
  const candidates = tasks.filter(({ progress }) => action !== undefined && progress[action.needs]);
  if (action === undefined || candidates.length === 0) return;
  screen.release();
  try {
    const task = candidates.length === 1 ? candidates[0] : await chooseTask(candidates, screen.out);
    if (task !== undefined) await action.perform(task.client, screen.out);
  } catch (thrown) {
    screen.out.error(toCotalError(thrown));
  }
}

async function chooseTask(tasks: readonly WatchedTask[], out: Output): Promise<WatchedTask | undefined> {
  const answer = await readLine(oneLine(`Which task (${tasks.map(({ id }) => id).join(", ")})? `), NEVER);
  const task = tasks.find(({ id }) => id === answer);
  if (answer && task === undefined) out.lines("That is not one of them.");
  return task;
}

async function sendMessage(client: TaskClient): Promise<void> {
  const text = await readText("Message for the coder (Enter to go back): ", NEVER);
  if (text) await client.message(text);
}

/** It asks first, because a person who starts to type a message without pressing m soon types an i. */
async function interrupt(client: TaskClient): Promise<void> {
  const key = await readKey("Interrupt the coder? Its work is kept. [y] yes  [n] no: ", ["y", "n"], NEVER);
  if (key === "y") await client.interrupt();
}

async function showDiff(client: TaskClient, out: Output): Promise<void> {
  const work = await client.workSoFar();
  for (const { worktree, text, isCut } of work) {
    out.lines(
      out.style("bold", oneLine(`The work so far${work.length === 1 ? "" : ` in ${worktree}`}:`)),
      text === "" ? "No file has changed yet." : colourDiff(out, text),
      ...(isCut
        ? [out.style("yellow", "Some of it is not shown. Find the worktree with: cotal run worktree list")]
        : []),
    );
  }
}
