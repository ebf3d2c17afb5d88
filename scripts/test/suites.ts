/** Assigns every test file to exactly one Vitest project. See docs/development/testing.md. */
import { availableParallelism } from "node:os";
import type { TestProjectInlineConfiguration } from "vitest/config";
import { TIMINGS_VARIABLE } from "../../shared/core/async/timings.ts";

/** Tests that kill processes or fail writes, and wait for recovery. */
const CRASH = [
  "test/broker/**/*crash*.test.ts",
  "test/broker/auth/{chat-sessions,plane,plane-scanners,service,two-planes}.test.ts",
  "test/messaging/link-faults.slow.test.ts",
  "test/daemon/daemons-apart.slow.test.ts",
  "test/broker/delivery/{fanout-writer,member-kills,mediated-instances,regroup,rollback}.test.ts",
  "test/identity/ledger/serving-takeover.slow.test.ts",
  "test/endpoints/record-writer.slow.test.ts",
  "test/identity/trust/initialiser.slow.test.ts",
  "test/e2e/{cli-delivery,mcp-recovery,rolling-restart}.test.ts",
  "test/identity/trust/unit/sweep.slow.test.ts",
];

/** Tests that start three or more brokers. */
const CLUSTER = ["test/broker/**/*cluster*.test.ts"];

/** Other tests that take too long for `npm test`. A quicker test must cover the same feature. */
const SLOW = [
  "test/broker/auth/{handles,views}.test.ts",
  "test/broker/bench/*.test.ts",
  "test/broker/broker/{server-versions,store-upgrade}.test.ts",
  "test/identity/evictions.slow.test.ts",
  "test/broker/delivery/{mediated-hostile,reload,status}.test.ts",
  "test/broker/manager/{agents,remote}.test.ts",
  "test/broker/endpoint/{capabilities,own-endpoints-auth,user-services}.test.ts",
  "test/broker/provisioner/{hostile,space}.test.ts",
  "test/broker/runner/{agent-tools,terminal}.test.ts",
  "test/broker/safety/{attacks,forged-copies}.test.ts",
  "test/endpoints/abandoned-slots.slow.test.ts",
  "test/daemon/without-keys.slow.test.ts",
  "test/broker/trust/{auth,revocation,rotation}.test.ts",
  "test/broker/workflow/{full-store,lifecycle,participant,refusals,retention,spawn,standard,workspace}.test.ts",
  "test/e2e/{bench-idle,example,manual,mcp-config,mcp-static}.test.ts",
  "test/e2e/cli-{hostile,interop,late,login-provider,mistakes,open,plane,views}.test.ts",
  "test/e2e/cli-{backup,conversation,do,login,projects,recipients,run,space-add,team,team-checks}.test.ts",
  "test/fuzz/parsers.slow.test.ts",
  "test/unit/**/*-memory.test.ts",
  "test/unit/bench/*.test.ts",
  "test/endpoints/unit/submitted-contract.slow.test.ts",
  "test/scripts/unit/test.slow.test.ts",
];

/** Slow tests that CI leaves out. */
const EXTENDED = [
  "test/broker/{manager/transfer-crash,pools/crash,trust/broker-rotation-crash}.test.ts",
  "test/e2e/{attach,tracing}.test.ts",
  "test/e2e/cli-{approvals,goals,pool,serving}.test.ts",
];

/** Long tests that need both cores of a small machine, and so run alone. */
const SATURATING = ["test/long/{fanout,load}-kills.test.ts"];

/** The longest files of their projects. */
export const START_FIRST = [
  "test/e2e/*",
  "test/package/*",
  "test/broker/{client,trust}/*",
  "test/broker/delivery/{anycast,connection-checker}.*",
  "test/broker/manager/agents.*",
  "test/broker/safety/attacks.*",
  "test/unit/auth/{authorities,http,public-face}.*",
  "test/unit/cli/sign-in.*",
  "test/unit/daemon/lifecycle.*",
  "test/unit/protocol/total.*",
];

/** For the integration project. All other projects run at production values. */
const SHORT_TIMINGS = { settleMs: 500, leaseTtlMs: 6000, pollSpeedup: 3 };

/** Saves start-up time in the projects that need no outside host. */
const LOCAL_ENV = {
  // Lets `plane.run` use test/support/cli-in-process.ts.
  COTAL_TEST_CLI_IN_PROCESS: "1",
  // Every Node process would otherwise parse the machine's certificates.
  NODE_EXTRA_CA_CERTS: "",
};

/** Most tests spend more time waiting for brokers and daemons than computing, so workers outnumber cores. */
const WORKERS = Math.min(3 * availableParallelism(), 12);

// Projects with the same `groupOrder` share one pool of workers. Groups run one after the other.
// Without isolation, a worker imports the source once instead of once per file.
const quick = { sequence: { groupOrder: 1 }, maxWorkers: WORKERS, isolate: false };
const slow = { sequence: { groupOrder: 2 }, maxWorkers: Math.min(2 * availableParallelism(), 11), env: LOCAL_ENV };
const installed = { sequence: { groupOrder: 3 }, maxWorkers: 3 };
const container = { sequence: { groupOrder: 5 }, maxWorkers: 1 };
const notQuick = [...CRASH, ...CLUSTER, ...SLOW, ...EXTENDED];

const PROJECTS = {
  integration: {
    ...quick,
    env: { [TIMINGS_VARIABLE]: JSON.stringify(SHORT_TIMINGS), ...LOCAL_ENV },
    include: ["test/**/*.test.ts"],
    exclude: ["test/{unit,bench,browser,package,agents,compat,long,container}/**", ...notQuick],
  },
  unit: { ...quick, env: LOCAL_ENV, include: ["test/unit/**/*.test.ts"], exclude: notQuick },
  crash: { ...slow, include: CRASH, exclude: [...CLUSTER, ...EXTENDED] },
  cluster: { ...slow, include: CLUSTER },
  slow: { ...slow, include: SLOW, exclude: [...CRASH, ...CLUSTER] },
  extended: { ...slow, include: EXTENDED },
  release: { ...installed, include: ["test/{package,agents,compat}/**/*.test.ts"] },
  browser: {
    ...installed,
    env: { [TIMINGS_VARIABLE]: JSON.stringify(SHORT_TIMINGS), ...LOCAL_ENV },
    include: ["test/browser/*.test.ts"],
  },
  long: { sequence: { groupOrder: 4 }, maxWorkers: 3, include: ["test/long/**/*.test.ts"], exclude: SATURATING },
  saturating: { sequence: { groupOrder: 6 }, maxWorkers: 1, include: SATURATING },
  container: { ...container, include: ["test/container/*.test.ts"] },
  "container-long": { ...container, include: ["test/container/long/**/*.test.ts"] },
};

export type ProjectName = keyof typeof PROJECTS;

export const projects: TestProjectInlineConfiguration[] = Object.entries(PROJECTS).map(([name, options]) => ({
  extends: true,
  test: { name, ...options },
}));

export const DEFAULT_PROJECTS: readonly ProjectName[] = ["integration", "unit"];

/** Projects whose temporary files may be in memory. Their tests kill processes but never the machine. */
export const MEMORY_DISK_PROJECTS: readonly ProjectName[] = [
  ...DEFAULT_PROJECTS,
  "crash",
  "cluster",
  "slow",
  "extended",
];

/** The flags of scripts/test.ts and the projects that each selects. */
export const SUITE_FLAGS: ReadonlyMap<string, readonly ProjectName[]> = new Map<string, readonly ProjectName[]>([
  ["--crash", ["crash"]],
  ["--cluster", ["cluster"]],
  ["--slow", ["crash", "cluster", "slow"]],
  ["--extended", ["extended"]],
  ["--release", ["release"]],
  ["--browser", ["browser"]],
  ["--long", [...DEFAULT_PROJECTS, "crash", "cluster", "slow", "extended", "release", "browser", "long", "saturating"]],
  ["--container", ["container"]],
  ["--installed", ["release", "browser", "container"]],
  ["--with-container", [...DEFAULT_PROJECTS, "container"]],
]);

export const needsDocker = (project: ProjectName): boolean => project.startsWith("container");

/** Returns the projects that a command line selects. A file given by its full name runs whatever its project is. */
export function selectProjects(args: readonly string[]): ProjectName[] {
  const flags = args.some((arg) => arg.endsWith(".test.ts")) ? [...args, "--long"] : args;
  const selected = new Set(flags.flatMap((flag) => SUITE_FLAGS.get(flag) ?? []));
  if (selected.has("container") && selected.has("long")) selected.add("container-long");
  if (flags.includes("--container")) return [...selected].filter(needsDocker);
  return selected.size === 0 ? [...DEFAULT_PROJECTS] : [...selected];
}
