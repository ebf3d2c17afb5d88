/**
 * Turns the command line of scripts/test.ts into batches of files.
 *
 * The flags in `OPTIONS` select files by their cost, and take only paths besides. Without any, the flags of suites.ts
 * select projects, and every other argument goes to Vitest.
 */
import { parseArgs } from "node:util";
import { type Batch, thoroughBatches, usualBatches } from "./batches.ts";
import { affectedPaths, changedSince } from "./changed.ts";
import { divide } from "./cost.ts";
import { type Durations, isMeasured, readDurations } from "./durations.ts";
import { needsOwnMachine } from "./own-machine.ts";
import { SUITE_FLAGS, allTestFiles, filesOf, selectProjects } from "./suites.ts";
import { TIERS, filesInTier, tiersOf } from "./tiers.ts";

export type Selection = {
  readonly batches: readonly Batch[];
  /** Whether the run saves its progress for `--resume`. */
  readonly isResumable: boolean;
};

const SCHEDULE_FLAG = /^--(?:tier|since|all|record|ci|slice|unsliced)(?:=|$)/;
const OPTIONS = {
  tier: { type: "string" },
  since: { type: "string" },
  all: { type: "boolean" },
  part: { type: "string" },
  resume: { type: "boolean" },
  record: { type: "boolean" },
  // The same as `--tier=landing`.
  ci: { type: "boolean" },
  // The slices from 1 to `SLICES` and `--unsliced` together run every file.
  slice: { type: "string" },
  unsliced: { type: "boolean" },
} as const;
const SLICES = 40;

type Options = ReturnType<typeof parseArgs<{ options: typeof OPTIONS }>>["values"];

export function select(args: readonly string[]): Selection {
  if (!args.some((arg) => SCHEDULE_FLAG.test(arg))) return { batches: [suiteBatch(args)], isResumable: false };

  const { values, positionals: paths } = parseArgs({ args: [...args], options: OPTIONS, allowPositionals: true });
  const options = { ...(values.ci === true && { tier: "landing" }), ...values };
  const durations = readDurations();
  const all = allTestFiles();
  const chosen = chooseFiles(options, all, durations);
  // `--record` alone measures the files that it names, or else the unmeasured ones.
  let files = narrow(chosen ?? all.filter((file) => paths.length > 0 || !isMeasured(durations, file)), paths);
  if (options.since !== undefined) {
    const affected = affectedPaths(changedSince(options.since));
    files = files.filter((file) => affected.some((path) => file.startsWith(path)));
  }
  if (options.part !== undefined) files = partOf(durations, files, options.part);
  return chosen === undefined || options.tier === "landing"
    ? { batches: usualBatches(files), isResumable: false }
    : { batches: thoroughBatches(durations, files), isResumable: true };
}

function chooseFiles(options: Options, all: readonly string[], durations: Durations): readonly string[] | undefined {
  if (options.tier !== undefined) {
    const tier = TIERS.find((name) => name === options.tier);
    if (tier === undefined) throw new Error(`There is no tier "${options.tier}"; use one of: ${TIERS.join(", ")}`);
    return filesInTier(tiersOf(all, durations), tier);
  }
  if (options.slice !== undefined) {
    const sliced = all.filter((file) => !needsOwnMachine(file));
    return partOf(durations, sliced, `${options.slice}/${SLICES}`);
  }
  if (options.unsliced === true) return all.filter(needsOwnMachine);
  return options.all === true || options.since !== undefined ? all : undefined;
}

function partOf(durations: Durations, files: readonly string[], part: string): string[] {
  const [, index = "0", count = "0"] = /^(\d+)\/(\d+)$/.exec(part) ?? [];
  if (Number(index) < 1 || Number(index) > Number(count))
    throw new Error(`There is no part ${part}; write a number and the count of parts, such as 2/6`);
  return divide(durations, files, Number(count))[Number(index) - 1] ?? [];
}

function suiteBatch(args: readonly string[]): Batch {
  const files = selectProjects(args, process.cwd()).flatMap((project) => filesOf(project, process.cwd()));
  // Vitest also accepts FILE:LINE.
  const paths = args.filter((arg) => /^test\/|\.test\.ts$/.test(arg)).map((path) => path.replace(/:\d+$/, ""));
  return {
    files: narrow(files, paths),
    isThorough: args.includes("--long") || Boolean(process.env["COTAL_TEST_THOROUGH"]),
    vitestArgs: args.filter((arg) => !SUITE_FLAGS.has(arg)),
  };
}

const narrow = (files: readonly string[], paths: readonly string[]): readonly string[] =>
  paths.length === 0 ? files : files.filter((file) => paths.some((path) => file.includes(path) || path.endsWith(file)));
