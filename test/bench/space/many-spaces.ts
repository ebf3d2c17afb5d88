/**
 * `spaces`: `cotal up` from the built package with 50 existing spaces, alone and beside a busy process. A start lasts
 * until every daemon has registered in every space and the spaces' accounts are updated.
 *
 * The baseline is a release with fewer spaces, because its start does not reliably end with more. The cost of a space is
 * therefore what it adds to a start with only one. `BENCH_SPACES` changes this checkout's number.
 */
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { execa } from "execa";
import { healthChecks } from "../../../launcher/processes/readyz.ts";
import { type StackRecord, readStackRecord } from "../../../shared/local/stack-record.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { isUnregistered } from "../../../shared/daemon/registration-check.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { pause } from "../live/jobs.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { buildPackage } from "../support/packages.ts";
import { cpuTimeMs, reapedCpuTimeMs } from "../support/resident.ts";
import { printRound, sized } from "../support/rounds.ts";

const ROUNDS = sized(1, 3);
const SPACES = Number(process.env["BENCH_SPACES"] ?? 50);
const RELEASE = "1fd6b643";
const RELEASE_SPACES = 8;
const START_LIMIT_MS = 240_000;
const POLL_MS = 500;
/** The CPU time includes the checks that a daemon makes five seconds after it has opened a space. */
const BACKGROUND_MS = 5500;
/** Stops by itself if the benchmark is killed. */
const BUSY_LOOP = `for (const end = Date.now() + ${START_LIMIT_MS}; Date.now() < end; );`;

/** Matches `cotal_auth_requests_total{space="a",command="daemon-enter",result="ok"} 2`, and captures the count. */
const START_REQUESTS = /^\w+_requests_total\{.*command="(?:register|daemon-enter|daemon-credential)".*\} (\d+)$/gm;
/** Matches `cotal_auth_loop_restarts_total{loop="space:a"} 1`, and captures the count. */
const REOPENINGS = /^\w+_loop_restarts_total\{.*loop="space:.*\} (\d+)$/gm;

type Start = {
  readonly cpuMs: number;
  readonly cpuByProcess: Readonly<Record<string, number>>;
  readonly seconds: number;
  readonly requests: number;
  readonly reopened: number;
};
type Stack = { readonly start: () => Promise<Start> };

export async function manySpaces(report: Report): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const [checkout, release] = await Promise.all(
    [undefined, RELEASE].map((commit) => buildPackage(cleanup, commit, ["--js-only"])),
  );
  const [releaseOne, releaseMany] = [
    await prepare(cleanup, release, 1),
    await prepare(cleanup, release, RELEASE_SPACES),
  ];
  const [one, many] = [await prepare(cleanup, checkout, 1), await prepare(cleanup, checkout, SPACES)];
  const rounds: Record<"releaseOne" | "releaseMany" | "one" | "quiet" | "busy", Start>[] = [];
  for (let round = 1; round <= ROUNDS; round += 1) {
    const starts = {
      releaseOne: await releaseOne.start(),
      releaseMany: await releaseMany.start(),
      one: await one.start(),
      quiet: await many.start(),
      busy: await besideBusyProcess(many.start),
    };
    printRound(round, ROUNDS, starts);
    rounds.push(starts);
  }

  const line = (about: Metric, ours: number[], bare?: number[]) =>
    report(benchLine("spaces", about, ours, bare), about);
  const addedCpu = (all: Start, first: Start, spaces: number): number => (all.cpuMs - first.cpuMs) / (spaces - 1);
  const releaseCpu = rounds.map((round) => addedCpu(round.releaseMany, round.releaseOne, RELEASE_SPACES));
  for (const load of ["quiet", "busy"] as const) {
    const note = `${SPACES} spaces; bare: ${RELEASE} with ${RELEASE_SPACES}, on a quiet machine`;
    line(
      { metric: `${load}_cpu_per_space`, unit: "ms", aim: "ratio <= 0.5", note },
      rounds.map((round) => addedCpu(round[load], round.one, SPACES)),
      releaseCpu,
    );
    line(
      { metric: `${load}_requests`, unit: "/space", note: "to register and get credentials; bare: with one space" },
      rounds.map((round) => round[load].requests / SPACES),
      rounds.map((round) => round.one.requests),
    );
    const reopened = rounds.map((round) => round[load].reopened);
    line({ metric: `${load}_reopened`, unit: "", aim: "0", note: "spaces that a daemon had to open again" }, reopened);
    const seconds = rounds.map((round) => round[load].seconds);
    line({ metric: `${load}_all_served`, unit: "s" }, seconds);
  }
}

async function besideBusyProcess<T>(run: () => Promise<T>): Promise<T> {
  const busy = spawn(process.execPath, ["-e", BUSY_LOOP], { stdio: "ignore" });
  return run().finally(() => busy.kill());
}

/** Creates a state directory with this many spaces, each of which has been served once. */
async function prepare(cleanup: AsyncDisposableStack, program: string, spaces: number): Promise<Stack> {
  const project = mkdtempSync(join(tmpdir(), "cotal-bench-"));
  cleanup.defer(() => rmSync(project, { recursive: true, force: true, maxRetries: 3 }));
  const state = join(project, "state");
  const port = String(await freePort());
  // Every Node process would parse these certificates, which most machines do not have.
  const options = { cwd: project, env: { COTAL_NOTIFY_DESKTOP: "off", NODE_EXTRA_CA_CERTS: "" } };
  const cotal = (...args: string[]) => execa(process.execPath, [program, ...args, "--state", state], options);
  const up = async (): Promise<StackRecord> => {
    await cotal("up", "--detach", "--port", port);
    const stack = readStackRecord(state);
    if (stack === undefined) throw new Error("the launcher has stopped");
    return stack;
  };
  cleanup.defer(async () => {
    await cotal("down");
  });

  const startedAt = performance.now();
  const first = await up();
  const added = Array.from({ length: spaces - 1 }, (_, n) => `project${n}`);
  const names = [first.space, ...added];
  // `cotal space add` runs the same command, but takes seconds for each space.
  const commands = added.map((space) => ["space", "--state", state, "--space", space, "--server", first.server]);
  const trust = join(dirname(program), "..", "dist", "services", "trust", "main.js");
  await execa(process.execPath, [trust, "-"], { input: commands.map((args) => `${JSON.stringify(args)}\n`).join("") });
  await untilServed(first, names);
  // The daemons write their code caches a few seconds after their first start.
  if (spaces === 1) await pause(BACKGROUND_MS);
  await cotal("down");
  console.error(`created ${spaces} spaces in ${Math.round((performance.now() - startedAt) / 1000)} s`);

  const start = async (): Promise<Start> => {
    const before = performance.now();
    const stack = await up();
    await untilServed(stack, names);
    const seconds = (performance.now() - before) / 1000;
    await pause(BACKGROUND_MS);
    const cpuByProcess = Object.fromEntries(
      [{ name: "launcher and trust", process: stack.launcher }, ...stack.children].map(({ name, process: { pid } }) => [
        name,
        cpuTimeMs(pid) + reapedCpuTimeMs(pid),
      ]),
    );
    const metrics = await Promise.all(healthPorts(stack).map(readMetrics));
    const total = (counter: RegExp): number => sum([...metrics.join("").matchAll(counter)].map(([, n]) => Number(n)));
    await cotal("down");
    const cpuMs = sum(Object.values(cpuByProcess));
    return { cpuMs, cpuByProcess, seconds, requests: total(START_REQUESTS), reopened: total(REOPENINGS) };
  };
  return { start };
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
const healthPorts = ({ children }: StackRecord): number[] => children.flatMap(({ health }) => health ?? []);
const readMetrics = async (port: number): Promise<string> => (await fetch(`http://127.0.0.1:${port}/metrics`)).text();

async function untilServed(stack: StackRecord, spaces: readonly string[]): Promise<void> {
  const servesAll = async (port: number): Promise<boolean> => {
    const checks = (await healthChecks(port)) ?? [];
    const passing = new Set(checks.filter(({ ok }) => ok).map(({ name }) => name));
    return spaces.every((space) => passing.has(`loop:space:${space}`) && !isUnregistered(checks, space));
  };
  const isDone = async (): Promise<boolean> => {
    // Stop at the first daemon that is not ready, because asking costs it time.
    for (const port of healthPorts(stack)) if (!(await servesAll(port))) return false;
    return !isUpdatingAccounts(stack);
  };
  if (!(await retry({ until: Boolean, delay: POLL_MS, timeoutMs: START_LIMIT_MS }, isDone)))
    throw new Error(`${spaces.length} spaces were not served within ${START_LIMIT_MS / 1000} s`);
}

/** The trust program is the only child of the launcher that its record does not name. */
function isUpdatingAccounts({ launcher: { pid }, children }: StackRecord): boolean {
  return readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").trim().split(" ").length > children.length;
}
