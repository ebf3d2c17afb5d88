/**
 * `projects`: 20 projects, of which 19 have not been used for days, against one project. It measures the time from
 * `cotal do` in a stopped space until the coder gets its first prompt, and the memory of the idle processes.
 * `BENCH_ROUNDS` changes the number of rounds.
 */
import { mkdtempSync, realpathSync, rmSync, statSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { execa } from "execa";
import { runningStack } from "../../../shared/local/stack-record.ts";
import { SLEEP_AFTER_MS } from "../../../shared/local/space-use.ts";
import { knownSpaces, launcherPaths } from "../../../shared/local/state-folder.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { PLANNED_PERSONA, plannedTask } from "../../support/agents/coding-agent.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { createRepository } from "../../support/changes/repository.ts";
import { startTerminal } from "../../support/programs/terminal.ts";
import { type Report, benchLine } from "../support/line.ts";
import { buildPackage } from "../support/packages.ts";
import { printRound } from "../support/rounds.ts";
import { proportionalMiB } from "../support/resident.ts";

const ROUNDS = Number(process.env["BENCH_ROUNDS"] ?? 3);
const PROJECTS = 20;
const REST_MS = 3000;

type Round = { readonly ms: number; readonly mib: number; readonly brokerMib: number };

export async function projects(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const program = await buildPackage(cleanup, undefined, ["--js-only"]);
  const sides = { ours: await prepare(cleanup, program, PROJECTS), bare: await prepare(cleanup, program, 1) };
  const results = { ours: [] as Round[], bare: [] as Round[] };
  for (let round = 1; round <= ROUNDS; round += 1) {
    for (const side of round % 2 === 0 ? (["bare", "ours"] as const) : (["ours", "bare"] as const))
      results[side].push(await sides[side]());
    printRound(round, ROUNDS, { ours: results.ours.at(-1), bare: results.bare.at(-1) });
  }
  for (const [field, metric, unit] of [
    ["ms", "until_coder", "ms"],
    ["mib", "idle_pss", "MiB"],
  ] as const) {
    const about = { metric, unit, aim: "ratio <= 1.3", note: "bare: one project" };
    const column = (rounds: readonly Round[]): number[] => rounds.map((each) => each[field]);
    report(benchLine("projects", about, column(results.ours), column(results.bare)), about);
  }
}

/** Creates a state directory with this many projects, and returns the function that runs one round there. */
async function prepare(cleanup: AsyncDisposableStack, program: string, count: number): Promise<() => Promise<Round>> {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "projects-")));
  cleanup.defer(() => rmSync(root, { recursive: true, force: true, maxRetries: 3 }));
  const [state, current] = [join(root, "state"), join(root, "current")];
  const own = { COTAL_STATE: state, COTAL_MANAGER_WORKTREES: join(root, "worktrees") };
  // Every Node process would parse these certificates, which most machines do not have.
  const env = { ...process.env, ...own, COTAL_NOTIFY_DESKTOP: "off", NODE_EXTRA_CA_CERTS: "" };
  const cotal = (cwd: string, ...args: string[]) => execa(process.execPath, [program, ...args], { cwd, env });
  const startIn = (project: string, ...args: string[]) => {
    createRepository(project, PLANNED_PERSONA);
    return cotal(project, "up", "--detach", ...args);
  };
  const timeTask = async (): Promise<number> => {
    const prompted = join(root, "prompted");
    rmSync(prompted, { force: true });
    const task = plannedTask({ turns: [`touch ${prompted}; echo more >> notes.txt`] });
    const startedAt = Date.now();
    const terminal = startTerminal([process.execPath, program, ...task, "--check", "true"], { cwd: current, env });
    await terminal.answer("y");
    if ((await terminal.exitCode()) !== 0) throw new Error(terminal.screen());
    return statSync(prompted).mtimeMs - startedAt;
  };

  cleanup.defer(async () => {
    await cotal(root, "down");
  });
  await startIn(current, "--port", String(await freePort()));
  const others = Array.from({ length: count - 1 }, (_, index) => join(root, `unused-${index}`));
  await mapConcurrent(others, 3, (project) => startIn(project));
  const past = new Date(Date.now() - SLEEP_AFTER_MS - 1000);
  for (const space of knownSpaces(state).filter((name) => name !== "main"))
    utimesSync(launcherPaths(state).used(space), past, past);
  while (runningStack(state)?.sleeping?.length !== others.length) await sleep(100);
  await cotal(root, "down");

  return async () => {
    const ms = await timeTask();
    await sleep(REST_MS);
    const stack = runningStack(state);
    if (stack?.sleeping?.length !== others.length) throw new Error("the unused spaces do not sleep");
    const pids = [stack.launcher.pid, ...stack.children.map((child) => child.process.pid)];
    const [, brokerMib = 0] = pids.map(proportionalMiB);
    const mib = pids.reduce((sum, pid) => sum + proportionalMiB(pid), 0);
    await cotal(root, "down");
    return { ms, mib, brokerMib };
  };
}
