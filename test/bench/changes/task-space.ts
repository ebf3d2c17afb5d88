/** A local space of a built package, in which tasks of `cotal do` run with agents and a person that answer at once. */
import { mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type IPtyForkOptions, spawn } from "@lydell/node-pty";
import { execa } from "execa";
import { PLANNED_PERSONA, plannedTask } from "../../support/agents/coding-agent.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { createRepository, git } from "../../support/changes/repository.ts";
import { timed } from "../support/rounds.ts";

/** Shell commands: the coder's turn, and the tests. */
export type Task = { readonly edit: string; readonly check: string };
export type TaskSpace = Awaited<ReturnType<typeof startTaskSpace>>;

export const SMALL_TASK: Task = { edit: "echo more >> notes.txt", check: "test -s notes.txt" };
const QUESTION = "[l] later: ";

/** The terminal of the tests polls, which would add to the time. */
function runAndApprove(args: string[], options: IPtyForkOptions): Promise<void> {
  const terminal = spawn(process.execPath, args, { cols: 120, ...options });
  let screen = "";
  terminal.onData((data) => {
    const hadAsked = screen.includes(QUESTION);
    screen += data;
    if (!hadAsked && screen.includes(QUESTION)) terminal.write("y");
  });
  return new Promise((resolve, reject) => {
    terminal.onExit(({ exitCode }) => (exitCode === 0 ? resolve() : reject(new Error(screen))));
  });
}

/** Times a script that does the task with Git alone: a worktree, the tests before and after, a commit and a merge. */
export function timeWithGit(cwd: string, { edit, check } = SMALL_TASK): Promise<number> {
  const script = `
    git worktree add -q -b bare ../bare
    cd ../bare
    ${check}
    ${edit}
    git add --all
    git commit -qm Edit
    ${check}
    git diff main HEAD
    cd -
    git merge -q --ff-only bare
    git worktree remove ../bare
    git branch -qD bare`;
  return timed(() => execa("sh", ["-ec", script], { cwd }));
}

function temporaryDirectory(cleanup: AsyncDisposableStack): string {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "do-")));
  cleanup.defer(() => rmSync(root, { recursive: true, force: true, maxRetries: 3 }));
  return root;
}

export function createProject(cleanup: AsyncDisposableStack): string {
  const cwd = join(temporaryDirectory(cleanup), "project");
  createRepository(cwd, { ...PLANNED_PERSONA, "notes.txt": "one\n" });
  return cwd;
}

export async function startTaskSpace(cleanup: AsyncDisposableStack, program: string, cwd = createProject(cleanup)) {
  const root = temporaryDirectory(cleanup);
  const state = join(root, "state");
  const own = { COTAL_STATE: state, COTAL_MANAGER_WORKTREES: join(root, "worktrees") };
  // Every Node process would parse these certificates, which most machines do not have.
  const env = { ...process.env, ...own, COTAL_NOTIFY_DESKTOP: "off", NODE_EXTRA_CA_CERTS: "" };
  const cotal = (...args: string[]) => execa(process.execPath, [program, ...args], { cwd, env });
  const port = await freePort();
  await cotal("up", "--detach", "--port", String(port));
  cleanup.defer(async () => {
    await cotal("down");
  });
  return {
    cwd,
    state,
    port,
    cotal,
    /** Returns the milliseconds until the command has ended. */
    runTask: async ({ edit, check } = SMALL_TASK): Promise<number> => {
      const before = git(cwd, "rev-parse", "HEAD");
      const args = [program, ...plannedTask({ turns: [edit] }), "--check", check];
      const ms = await timed(() => runAndApprove(args, { cwd, env }));
      if (git(cwd, "rev-parse", "HEAD~") !== before) throw new Error("the task did not land as one commit");
      return ms;
    },
  };
}
