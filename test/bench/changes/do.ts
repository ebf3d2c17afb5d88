/**
 * `do`: a whole task of `cotal do` from the built package, with agents, tests and a person that answer at once, against
 * a script with the same Git commands. `BENCH_COMMIT` measures that commit instead of this checkout.
 */
import { mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type IPtyForkOptions, spawn } from "@lydell/node-pty";
import { execa } from "execa";
import { PLANNED_PERSONA, plannedTask } from "../../support/agents/coding-agent.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { createRepository, git } from "../../support/changes/repository.ts";
import { type Report, benchLine } from "../support/line.ts";
import { buildPackage } from "../support/packages.ts";
import { inTurn, timed } from "../support/rounds.ts";

const ROUNDS = 3;
const EDIT = "echo more >> notes.txt";
const CHECK = "test -s notes.txt";
const QUESTION = "[l] later: ";
const SCRIPT = `
  git worktree add -q -b bare ../bare
  cd ../bare
  ${CHECK}
  ${EDIT}
  git add --all
  git commit -qm Edit
  ${CHECK}
  git diff main HEAD
  cd -
  git merge -q --ff-only bare
  git worktree remove ../bare
  git branch -qD bare`;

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

export async function doTask(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const program = await buildPackage(cleanup, process.env["BENCH_COMMIT"], ["--js-only"]);
  const root = realpathSync(mkdtempSync(join(tmpdir(), "do-")));
  cleanup.defer(() => rmSync(root, { recursive: true, force: true, maxRetries: 3 }));
  const cwd = join(root, "project");
  createRepository(cwd, { ...PLANNED_PERSONA, "notes.txt": "one\n" });
  const own = { COTAL_STATE: join(root, "state"), COTAL_MANAGER_WORKTREES: join(root, "worktrees") };
  // Every Node process would parse these certificates, which most machines do not have.
  const env = { ...process.env, ...own, COTAL_NOTIFY_DESKTOP: "off", NODE_EXTRA_CA_CERTS: "" };
  const cotal = (...args: string[]) => execa(process.execPath, [program, ...args], { cwd, env });
  await cotal("up", "--detach", "--port", String(await freePort()));
  cleanup.defer(async () => void (await cotal("down")));

  const runTask = async (): Promise<number> => {
    const before = git(cwd, "rev-parse", "HEAD");
    const args = [program, ...plannedTask({ turns: [EDIT] }), "--check", CHECK];
    const ms = await timed(() => runAndApprove(args, { cwd, env }));
    if (git(cwd, "rev-parse", "HEAD~") !== before) throw new Error("the task did not land as one commit");
    return ms;
  };
  for (const [metric, run] of [
    ["running space", runTask],
    ["stopped space", () => cotal("down").then(runTask)],
  ] as const) {
    const { ours, bare } = await inTurn(ROUNDS, run, () => timed(() => execa("sh", ["-ec", SCRIPT], { cwd })));
    const about = { metric, unit: "ms", note: "bare: the same Git commands in sh" };
    report(benchLine("do", about, ours, bare), about);
  }
}
