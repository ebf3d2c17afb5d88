/** A space whose managers each have their own disk, for a repository on a real Gitea. It needs Linux. */
import { existsSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, vi } from "vitest";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { managerEnv } from "../../../launcher/stack/managed-agents.ts";
import { daemonEnv } from "../../../launcher/stack/settings.ts";
import { agentsOf } from "../../../exports/source/agents.ts";
import { approvalsOf } from "../../../shared/checkpoints/client/approvals.ts";
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { TESTS_GITEA, startGitea } from "../../support/changes/gitea.ts";
import { createRepository, git, writeFiles } from "../../support/changes/repository.ts";
import { cli, withDaemons } from "../../support/programs/cli.ts";
import { spawnDaemon } from "../../support/spaces/daemon-process.ts";
import { extend } from "../../support/spaces/fixture.ts";
import { type LocalSpace, createLocalSpace } from "../../support/spaces/local-space.ts";
import { createGates, startForgeProxy } from "./gates.ts";

export const TESTS_MACHINES = TESTS_GITEA && process.platform === "linux";
export const PATIENT = { timeout: 180_000, interval: 500 };

const AGENT = join(import.meta.dirname, "../../support/agents/coding-agent.mjs");

type Env = Readonly<Record<string, string>>;
type Project = Awaited<ReturnType<typeof addProject>>;
export type Machines = Awaited<ReturnType<typeof startMachines>>;
export type Machine = Awaited<ReturnType<Machines["addMachine"]>>;

/** `settings` are for every manager. */
export async function startMachines(settings: Env = {}, { agentsCanReopen = false } = {}) {
  return extend(await createLocalSpace(), async (space) => {
    const project = await addProject(space, agentsCanReopen);
    return { project, ...project, ...(await addMachines(space, project, settings)) };
  });
}

/** Restores a backup on a new broker, without any manager. */
export async function restoreMachines({ project }: Machines, backup: string, settings: Env = {}) {
  return extend(await createLocalSpace(), async (space) => {
    expect(await cli(["restore", backup, "--state", space.state, "--port", String(space.port)])).toMatchObject({
      code: 0,
    });
    return addMachines(space, project, settings);
  });
}

/** The tests of `alice/shop` fail while it has `one.txt` without `two.txt`, so `twoRounds` needs its second turn. */
async function addProject({ root, defer }: LocalSpace, agentsCanReopen: boolean) {
  const gitea = await startGitea();
  defer(gitea.stop);
  const gates = createGates(join(root, "gates"));
  const proxy = await startForgeProxy(gitea.url, gates);
  defer(proxy.stop);
  const [alice, bot] = [await gitea.addUser("alice"), await gitea.addUser("bot")];
  const clone = join(root, "clone");
  const check = `if [ -e one.txt ]; then ${gates.script("tests")}; cat one.txt two.txt; else ${gates.script("base")}; fi`;
  createRepository(clone, { "check.sh": `${check}\n` });
  const remoteOf = (name: string): string =>
    `${gitea.url.replace("//", `//alice:${alice.password}@`)}/alice/${name}.git`;
  for (const name of ["shop", "other"]) {
    await alice.api("POST", "/user/repos", { name, default_branch: "main" });
    await alice.api("PUT", `/repos/alice/${name}/collaborators/bot`, { permission: "write" });
    git(clone, "push", remoteOf(name), "HEAD:refs/heads/main");
  }
  git(clone, "remote", "add", "origin", remoteOf("shop"));
  const agent = `exec env CAN_REOPEN=${agentsCanReopen} ${process.execPath} ${AGENT}`;
  const command = ["/bin/sh", "-c", `${gates.script("start")}; ${agent}`];
  const persona = `---\n${JSON.stringify({ command })}\n---\n`;
  writeFiles(root, {
    token: bot.token,
    "personas/coder.md": persona,
    "personas/reviewer.md": persona,
    "personas/cotal.yaml": "commands:\n  test: { command: [sh, check.sh] }\n",
  });
  const api = (method: string, path: string, body?: object) => alice.api(method, `/repos/alice/shop${path}`, body);
  return {
    home: root,
    gates,
    proxy,
    clone,
    api,
    pullsOf: async (run: string) =>
      (await api("GET", "/pulls?state=all&limit=50")).filter(({ head }) => head.label.includes(run)),
    /** Runs Git in a clone that has just fetched from the forge. */
    onForge: (...args: string[]): string => {
      git(clone, "fetch", "--quiet", "--prune", "origin");
      return git(clone, ...args);
    },
    /**
     * A task whose coder writes the first of `one.txt`, `two.txt` and `three.txt` that is missing. `finishedTurns` lists what
     * it wrote. The plan is in the task's text, so a replacement that is not told the task fails.
     */
    twoRounds: (label: string) => {
      const log = join(root, `${label}.turns`);
      const choose = "for file in one two three; do [ -e $file.txt ] || break; done";
      const turn = `${choose}; echo $file $$ > $file.txt; ${gates.script("turn-$file")}; cat $file.txt >> ${log}`;
      const plan = {
        turns: [turn, turn, turn],
        beforeMessage: gates.script("message"),
        reviews: [gates.script("review")],
      };
      return {
        text: `Write ${label}\nPLAN ${JSON.stringify(plan)}`,
        finishedTurns: (): string[] => readFileSync(log, "utf8").trim().split("\n"),
      };
    },
  };
}

/** Stops a process and all its descendants, and returns their ids. */
function freezeTree(pid: number): number[] {
  try {
    process.kill(pid, "SIGSTOP");
    const children = readdirSync("/proc").filter((name) => /^\d+$/.test(name) && parentOf(name) === pid);
    return [pid, ...children.flatMap((child) => freezeTree(Number(child)))];
  } catch {
    return [];
  }
}

function parentOf(pid: string): number | undefined {
  try {
    return Number(/^PPid:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]);
  } catch {
    return undefined;
  }
}

function signalAll(pids: readonly number[], signal: NodeJS.Signals): void {
  for (const pid of pids.toReversed()) if (existsSync(`/proc/${pid}`)) process.kill(pid, signal);
}

async function addMachines(space: LocalSpace, { home, proxy, gates }: Project, settings: Env) {
  await space.up([withDaemons("workflow")]);
  const session = await space.sessions.own({ credentials: signedIn({ actor: "cli", state: space.state }) });
  const [agents, runs, approvals] = [agentsOf(session), runsOf(session), approvalsOf(session)];
  const cotal = (...args: string[]) =>
    cli([...args, "--state", space.state, "--server", space.url], { cwd: space.root, timeoutMs: PATIENT.timeout });

  const startMachine = async (overrides: Env) => {
    const port = await freePort();
    const disk = join(space.root, `m${port}`);
    const daemon = spawnDaemon("manager", {
      ...daemonEnv("manager", space.state, space.url, { auth: "user", spaces: [] }),
      ...managerEnv(space.state, join(home, "personas")),
      COTAL_SPACES: "main",
      COTAL_HEALTH_PORT: String(port),
      COTAL_MANAGER_PROJECT: "",
      COTAL_MANAGER_DATA: join(disk, "data"),
      COTAL_MANAGER_WORKSPACE: join(disk, "workspace"),
      COTAL_MANAGER_WORKTREES: join(disk, "worktrees"),
      COTAL_MANAGER_REPOSITORY: `${proxy.url}/alice/shop.git`,
      COTAL_MANAGER_FORGE_TOKEN_FILE: join(home, "token"),
      COTAL_MANAGER_FORGE_POLL_MS: "1000",
      ...settings,
      ...overrides,
    });
    let frozen: number[] = [];
    /** Kills all its processes, and deletes its disk. */
    const lose = async (): Promise<void> => {
      if (daemon.isRunning()) signalAll(freezeTree(daemon.pid), "SIGKILL");
      await daemon.kill();
      rmSync(disk, { recursive: true, force: true, maxRetries: 5 });
    };
    space.defer(lose);
    await daemon.ready;
    return {
      id: readFileSync(join(disk, "data/instance"), "utf8").trim(),
      log: daemon.log,
      lose,
      freeze: (): void => void (frozen = freezeTree(daemon.pid)),
      resume: (): void => signalAll(frozen.splice(0), "SIGCONT"),
      isAnswering: (): boolean => daemon.isRunning() && frozen.length === 0,
      hasBranchOf: (run: string): boolean =>
        existsSync(join(disk, "workspace/.git")) && git(join(disk, "workspace"), "branch", "--list", `*${run}*`) !== "",
      metric: async (name: string): Promise<number> => {
        const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
        return Number(new RegExp(`^cotal_manager_${name}\\{.*\\} (\\S+)`, "m").exec(text)?.[1]);
      },
    };
  };
  const machines: Awaited<ReturnType<typeof startMachine>>[] = [];

  /** If the wait fails, its error has the run's steps and the managers' warnings. */
  const waitFor = async <T>(run: string, what: string, find: () => Promise<T | undefined | false>): Promise<T> => {
    const isOver = async (): Promise<{ found: T | undefined | false }> => {
      const { endedAt } = await runs.get(run);
      const found = await find();
      if (!found && endedAt === undefined) throw new Error("not yet");
      return { found };
    };
    const { found } = await vi.waitFor(isOver, PATIENT).catch(() => ({ found: undefined }));
    if (found) return found;
    const warnings = machines.flatMap(({ log }) => log().split("\n")).filter((line) => /warn|error/i.test(line));
    throw new Error([`Never saw ${what}`, (await cotal("run", "show", run)).out, ...warnings.slice(-12)].join("\n"));
  };
  const question = (run: string, text: string) =>
    waitFor(run, `the question ${text}`, async () =>
      (await approvals.list()).find(({ approval }) => approval.details.runId === run && approval.prompt.includes(text)),
    );
  return {
    session,
    agents,
    runs,
    approvals,
    cotal,
    waitFor,
    question,
    approve: async (run: string, text: string) => approvals.approve((await question(run, text)).id),
    reach: (run: string, gate: string) => waitFor(run, `the gate ${gate}`, async () => gates.isHolding(gate)),
    complete: (run: string) => waitFor(run, "its completion", async () => (await runs.get(run)).state === "completed"),
    /** Runs `cotal do`, and returns the run's id. */
    begin: async (...args: string[]): Promise<string> => {
      const { code, out, err, items } = await cotal(...args, "--detach", "--json");
      if (code !== 0) throw new Error(out + err);
      return String(items().at(-1)?.["runId"]);
    },
    addMachine: async (overrides: Env = {}) => {
      const machine = await startMachine(overrides);
      machines.push(machine);
      return machine;
    },
    loseAll: () => Promise.all(machines.splice(0).map(({ lose }) => lose())),
    /** Waits until exactly one of the managers that answer has the run's branch. */
    machineOf: (run: string) =>
      waitFor(run, "one manager with its branch", async () => {
        const holders = machines.filter((machine) => machine.isAnswering() && machine.hasBranchOf(run));
        return holders.length === 1 && holders[0];
      }),
  };
}
