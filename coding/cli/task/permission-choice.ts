/**
 * Offers once to spare the person the coder's questions, with their own allow rules or with the sandbox.
 *
 * Invariant: the answer applies only to a task that is started at a terminal, so scripts and triggers never change.
 */
import { join } from "node:path";
import { z } from "zod";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import { claudeAllowRules } from "../../../shared/agents/programs/own-rules.ts";
import { requireBubblewrap } from "../../../shared/agents/sandbox/bubblewrap.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { readIfThere } from "../../../shared/core/files.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import { warn } from "../../../cli/core/connection/project-notices.ts";
import { UsageError } from "../../../cli/core/exit.ts";
import { oneLine, plural } from "../../../cli/core/output/text.ts";
import { readKey } from "../../../cli/workflows/run/keyboard.ts";
import { canAsk } from "./confirm.ts";
import type { Context, TaskOptions } from "./task.ts";

const Answer = z.enum(["own-rules", "sandbox", "ask"]);
type Answer = z.infer<typeof Answer>;
const Stored = z.object({ answer: Answer });

type OwnRules = ReturnType<typeof claudeAllowRules>;
export type PermissionChoice = { readonly sandbox: boolean; readonly claudeRules: readonly string[] };

const NO_CHOICE: PermissionChoice = { sandbox: false, claudeRules: [] };
const ANSWERS: Readonly<Record<string, Answer>> = { r: "own-rules", s: "sandbox", a: "ask" };
const SHOWN_RULES = 10;
/** The rules are stored in the coder's persona, which has at most 64 KiB. */
const MAX_RULE_BYTES = 24_000;

/** `project` is undefined if the manager is not local. `hasClaudeCoder` is for a coder that could use the rules. */
export async function choosePermissions(
  context: Context,
  project: string | undefined,
  options: TaskOptions,
  hasClaudeCoder: boolean,
): Promise<PermissionChoice> {
  const asksAgain = options.choosePermissions === true;
  if (project === undefined || !canAsk(context) || options.isForTrigger === true) {
    if (!asksAgain) return NO_CHOICE;
    throw new UsageError("--choose-permissions needs a terminal, and a manager on this machine", {
      next: "use --sandbox or --permissions instead",
    });
  }
  // The answer was not given for a stranger's code.
  if (options.untrusted !== undefined) return NO_CHOICE;

  const file = join(launcherPaths(context.target.state).managed(context.target.space), "permission-choice.json");
  const own = claudeAllowRules(process.env, project);
  const mayUseRules = hasClaudeCoder && options.permissions === undefined && options.sandbox !== true;
  // A file that cannot be parsed decides nothing, so the person is asked again.
  let answer = Stored.safeParse(parseJson(readIfThere(file) ?? "")).data?.answer;
  if (asksAgain || (answer === undefined && mayUseRules && own.patterns.length > 0)) {
    const given = await askForChoice(context, own);
    if (given !== undefined) {
      answer = given;
      writePrivate(file, JSON.stringify({ answer }));
      context.out.lines("Cotal will remember this. To choose again, add --choose-permissions.");
    }
  }
  const claudeRules = answer === "own-rules" && mayUseRules ? rulesThatFit(context, own) : [];
  return { sandbox: answer === "sandbox", claudeRules };
}

/** Returns undefined after Ctrl-D. */
async function askForChoice({ out }: Context, { file, patterns }: OwnRules): Promise<Answer | undefined> {
  const shown = patterns.slice(0, SHOWN_RULES).map((pattern) => `        ${oneLine(pattern)}`);
  const more = patterns.length > SHOWN_RULES ? [`        and ${patterns.length - SHOWN_RULES} more`] : [];
  const choices = new Map<string, string[]>();
  if (patterns.length > 0)
    choices.set("r", [`  [r] let Claude Code run what your rules in ${oneLine(file)} allow:`, ...shown, ...more]);
  if (hasSandbox()) choices.set("s", ["  [s] confine the agents to a sandbox, in which they need not ask"]);
  choices.set("a", ["  [a] ask me each time"]);
  out.lines(
    "The coder asks before it runs a command.",
    "For the tasks that you start at a terminal in this project, Cotal can:",
    ...[...choices.values()].flat(),
  );
  const key = await readKey("Your choice: ", [...choices.keys()], new AbortController().signal);
  return key === undefined ? undefined : ANSWERS[key];
}

function hasSandbox(): boolean {
  try {
    requireBubblewrap({ env: process.env });
    return true;
  } catch {
    return false;
  }
}

function rulesThatFit({ out }: Context, { file, patterns }: OwnRules): string[] {
  let bytes = 0;
  const fitting = patterns.filter((pattern) => {
    bytes += Buffer.byteLength(`    - ${JSON.stringify(pattern)}\n`);
    return bytes <= MAX_RULE_BYTES;
  });
  if (fitting.length < patterns.length) {
    const message = `${file} has too many allow rules, so Cotal uses only the first ${plural(fitting.length, "rule")}`;
    warn(out, message, "remove the rules that you no longer need");
  }
  return fitting;
}
