/**
 * Assigns every test file to exactly one Vitest project. A file's suffix selects its suite, and its folder selects the
 * environment within that suite. See docs/development/testing.md.
 */
import { globSync } from "node:fs";
import { availableParallelism } from "node:os";
import { matchesGlob } from "node:path";
import type { TestProjectInlineConfiguration } from "vitest/config";
import { TIMINGS_VARIABLE } from "../../shared/core/async/timings.ts";
import { TWO_OF_EACH } from "../../test/support/harness/two-of-each.ts";

const SHORT_TIMINGS = { settleMs: 500, leaseTtlMs: 6000, pollSpeedup: 3 };

/** A test's broker has a small heap, which Go would otherwise collect very often. */
const BROKER_ENV = { GOGC: "400" };

/** Saves start-up time in the projects that need no outside host. */
const LOCAL_ENV = {
  // Lets `space.run` use test/support/programs/cli-in-process.ts.
  COTAL_TEST_CLI_IN_PROCESS: "1",
  // Every Node process would otherwise parse the machine's certificates.
  NODE_EXTRA_CA_CERTS: "",
  // A long case that downloads a package needs those certificates if the registry is behind a proxy.
  COTAL_TEST_EXTRA_CA_CERTS: process.env["NODE_EXTRA_CA_CERTS"] ?? "",
  ...BROKER_ENV,
};

/** Most tests spend more time waiting for brokers and daemons than computing, so workers outnumber cores. */
const WORKERS = Math.min(2 * availableParallelism(), 12);

const SLOW = "**/*.slow.test.ts";
const LONG = "**/*.long.test.ts";
/** Long tests that need both cores of a small machine, and so run alone. */
const SOLO = "**/*.solo.long.test.ts";
/** Long tests that have the environment and the timings of slow ones. */
const SLOW_LONG = "**/*.slow.long.test.ts";
/** Folders whose tests use the installed package, a release or a real agent program. */
const RELEASE = "test/{package,agent-programs,upgrade}";
const BROWSER = "test/{browser,coding/browser}";
const CONTAINER = "test/container";
/** Three brokers with two of each daemon, whose tests fail if a request times out. */
const CLUSTER = "test/cluster";
const OWN_PROJECTS = [`${CLUSTER}/**`, `${RELEASE}/**`, `${BROWSER}/**`, `${CONTAINER}/**`];
/** Slow files whose subject includes leases, evictions or what a user sees, and which keep production timings. */
const TIMED_NAMES =
  "test/{**/*{crash,cluster,kills,primary,cli-stack,service-liveness,evictions,narrowing,-ends,cli-login,store-upgrade,repair}*,{bench/*,docs,daemon,**/unit}/*}";
const TIMED = `${TIMED_NAMES}.slow.test.ts`;
const TIMED_LONG = `${TIMED_NAMES}.slow.long.test.ts`;

const shortTimings = TWO_OF_EACH ? LOCAL_ENV : { [TIMINGS_VARIABLE]: JSON.stringify(SHORT_TIMINGS), ...LOCAL_ENV };

/** The projects of a group share one pool of workers. Groups run one after the other. */
export type Group = {
  readonly order: number;
  readonly maxWorkers: number;
  /** How many of its files run at once on two cores, on average. Estimates use it for a file without a CPU time. */
  readonly filesAtOnce: number;
  /** The same for files that mostly wait. */
  readonly mostFilesAtOnce: number;
  /** The time that the schedule reserves for a file that has not been measured. */
  readonly reservedSeconds: number;
  /** If set, its files reserve cores by their recorded CPU time, and this many without one. */
  readonly unmeasuredCores?: number;
};

const SLOW_WORKERS = Math.min(3 * availableParallelism(), 12);

export const GROUPS = {
  quick: { order: 1, maxWorkers: WORKERS, filesAtOnce: 4, mostFilesAtOnce: 4, reservedSeconds: 5 },
  slow: { order: 2, maxWorkers: SLOW_WORKERS, filesAtOnce: 2.5, mostFilesAtOnce: 4, reservedSeconds: 40 },
  installed: { order: 3, maxWorkers: 4, filesAtOnce: 2.5, mostFilesAtOnce: 3, reservedSeconds: 400 },
  long: { order: 4, maxWorkers: 5, filesAtOnce: 3, mostFilesAtOnce: 4, reservedSeconds: 600, unmeasuredCores: 0.65 },
  // A cluster's test fails if a request times out, so it shares the machine only if its load is known.
  cluster: {
    order: 5,
    maxWorkers: 3,
    filesAtOnce: 1,
    mostFilesAtOnce: 2,
    reservedSeconds: 200,
    unmeasuredCores: Infinity,
  },
  // These need both cores, or use them in containers, where the time is not measured.
  alone: { order: 6, maxWorkers: 1, filesAtOnce: 1, mostFilesAtOnce: 1, reservedSeconds: 200 },
} satisfies Record<string, Group>;

const files = (include: string, ...exclude: string[]) => ({
  include: [include],
  exclude: ["**/node_modules/**", ...exclude],
});
// Without isolation, a worker imports the source once instead of once per file.
const quick = { group: GROUPS.quick, isolate: false, execArgv: ["--min-semi-space-size=32"] };
/** A file starts only when the machine has processor time for it, so the number of workers is only an upper limit. */
const admitted = { setupFiles: ["test/support/harness/admit.ts"] };
const slow = { group: GROUPS.slow, ...admitted, testTimeout: 360_000 };
const installed = { group: GROUPS.installed, ...admitted };

const PROJECTS = {
  integration: { ...quick, env: shortTimings, ...files("test/**/*.test.ts", "**/unit/**", SLOW, LONG) },
  unit: { ...quick, env: LOCAL_ENV, ...files("test/**/unit/*.test.ts", SLOW, LONG) },
  slow: { ...slow, env: shortTimings, ...files(`test/${SLOW}`, TIMED, ...OWN_PROJECTS) },
  timed: { ...slow, env: LOCAL_ENV, ...files(TIMED, ...OWN_PROJECTS) },
  "slow-long": { ...slow, env: shortTimings, ...files(`test/${SLOW_LONG}`, TIMED_LONG, `${CLUSTER}/**`) },
  "timed-long": { ...slow, env: LOCAL_ENV, ...files(TIMED_LONG, `${CLUSTER}/**`) },
  release: { ...installed, env: BROKER_ENV, ...files(`${RELEASE}/${SLOW}`) },
  browser: { ...installed, env: shortTimings, ...files(`${BROWSER}/${SLOW}`) },
  long: {
    group: GROUPS.long,
    ...admitted,
    ...files(`test/${LONG}`, SLOW_LONG, SOLO, `${CLUSTER}/**`, `${CONTAINER}/**`),
  },
  cluster: { group: GROUPS.alone, env: LOCAL_ENV, testTimeout: 360_000, ...files(`${CLUSTER}/${SLOW}`) },
  "cluster-long": { group: GROUPS.cluster, ...admitted, env: LOCAL_ENV, ...files(`${CLUSTER}/${LONG}`, SOLO) },
  container: { group: GROUPS.alone, ...files(`${CONTAINER}/${SLOW}`) },
  "container-long": { group: GROUPS.alone, ...files(`${CONTAINER}/${LONG}`) },
  solo: { group: GROUPS.alone, ...files(`test/${SOLO}`) },
};

/** A test or group with this tag runs only with COTAL_TEST_THOROUGH, which scripts/test.ts sets for a thorough batch. */
export const LONG_TAG = { name: "long", skip: !process.env["COTAL_TEST_THOROUGH"] };

export type ProjectName = keyof typeof PROJECTS;

export const projects: TestProjectInlineConfiguration[] = Object.entries(PROJECTS).map(
  ([name, { group, ...options }]) => ({
    extends: true,
    test: { name, sequence: { groupOrder: group.order }, maxWorkers: group.maxWorkers, ...options },
  }),
);

const ALL = Object.keys(PROJECTS) as ProjectName[];
export const QUICK: readonly ProjectName[] = ["integration", "unit"];
const LOCAL: readonly ProjectName[] = ["slow", "timed", "cluster"];
const INSTALLED: readonly ProjectName[] = ["release", "browser", "container"];

/** Projects whose temporary files may be in memory. Their tests kill processes but never the machine. */
export const MEMORY_DISK_PROJECTS: readonly ProjectName[] = [
  ...QUICK,
  ...LOCAL,
  "slow-long",
  "timed-long",
  "cluster-long",
];

/** The flags of scripts/test.ts and the projects that each selects. All but the first two serve the older scripts. */
export const SUITE_FLAGS: ReadonlyMap<string, readonly ProjectName[]> = new Map<string, readonly ProjectName[]>([
  ["--slow", [...LOCAL, ...INSTALLED]],
  ["--long", ALL],
  ["--crash", LOCAL],
  ["--cluster", LOCAL],
  ["--extended", LOCAL],
  ["--release", ["release"]],
  ["--browser", ["browser"]],
  ["--container", ["container"]],
  ["--installed", INSTALLED],
  ["--with-container", [...QUICK, "container"]],
]);

export const needsDocker = (project: ProjectName): boolean => project.startsWith("container");

export const filesOf = (project: ProjectName, cwd: string): string[] =>
  globSync(PROJECTS[project].include, { cwd, exclude: PROJECTS[project].exclude });

let everyFile: readonly string[] | undefined;

export const allTestFiles = (): readonly string[] =>
  (everyFile ??= ALL.flatMap((project) => filesOf(project, process.cwd())).toSorted());

const projectsByFile = new Map<string, readonly ProjectName[]>();

/** The projects whose patterns match the file. `npm run check` requires exactly one. */
export function projectsOf(file: string): readonly ProjectName[] {
  const matches = (pattern: string): boolean => matchesGlob(file, pattern);
  const found =
    projectsByFile.get(file) ??
    ALL.filter((name) => PROJECTS[name].include.some(matches) && !PROJECTS[name].exclude.some(matches));
  projectsByFile.set(file, found);
  return found;
}

export function projectOf(file: string): ProjectName {
  const [project] = projectsOf(file);
  if (project === undefined) throw new Error(`${file} belongs to no project in scripts/test/suites.ts`);
  return project;
}

export const groupOf = (file: string): Group => PROJECTS[projectOf(file)].group;

/**
 * Returns the projects that a command line selects, leaving out those that have no file under the paths that it names.
 * A file given by its full name runs whatever its suite is.
 */
export function selectProjects(args: readonly string[], cwd: string): ProjectName[] {
  const flagged = args.some((arg) => arg.endsWith(".test.ts"))
    ? ALL
    : args.flatMap((arg) => SUITE_FLAGS.get(arg) ?? []);
  const selected = ALL.filter((project) => (flagged.length === 0 ? QUICK : flagged).includes(project)).filter(
    (project) => needsDocker(project) || !args.includes("--container"),
  );
  const paths = args.filter((arg) => arg.startsWith("test/"));
  const matching = selected.filter((project) =>
    filesOf(project, cwd).some((file) => paths.length === 0 || paths.some((path) => file.includes(path))),
  );
  return matching.length === 0 ? selected : matching;
}
