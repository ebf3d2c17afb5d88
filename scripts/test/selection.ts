/**
 * Turns the command line of scripts/test.ts into batches of files.
 *
 * `--ci`, `--slice=N`, `--unsliced`, `--all` and `--record` select from the schedule, and take only paths besides. Otherwise
 * the flags of suites.ts select projects, and every other argument goes to Vitest.
 */
import { parseArgs } from "node:util";
import { type Durations, readDurations } from "./durations.ts";
import {
  FIXED_SLICE,
  filesInSlice,
  isFixed,
  isFullRunOnly,
  isMeasured,
  readCurrentSlice,
  scheduleOf,
  sliceNumbers,
} from "./schedule.ts";
import { SUITE_FLAGS, allTestFiles, filesOf, selectProjects } from "./suites.ts";

export type Batch = {
  readonly title?: string;
  readonly files: readonly string[];
  /** Includes `long` tests, `longOnly` rows and every case of the property tests. */
  readonly isThorough: boolean;
  /** The user's own arguments for Vitest, which may narrow `files`. Without them, every file must report a result. */
  readonly vitestArgs?: readonly string[];
};

const SCHEDULE_FLAG = /^--(?:ci|slice|unsliced|all|record)(?:=|$)/;
const OPTIONS = {
  ci: { type: "boolean" },
  slice: { type: "string" },
  unsliced: { type: "boolean" },
  all: { type: "boolean" },
  resume: { type: "boolean" },
  record: { type: "boolean" },
} as const;

export function selectBatches(args: readonly string[]): Batch[] {
  if (!args.some((arg) => SCHEDULE_FLAG.test(arg))) return [suiteBatch(args)];

  const { values, positionals: paths } = parseArgs({ args: [...args], options: OPTIONS, allowPositionals: true });
  const schedule = scheduleOf(allTestFiles(), readDurations());
  let batches: Batch[];
  if (values.all === true) batches = fullRunBatches(schedule);
  else if (values.slice !== undefined) batches = [sliceBatch(schedule, Number(values.slice))];
  else if (values.unsliced === true) batches = [unslicedBatch(schedule)];
  else if (values.ci === true) batches = ciBatches(schedule);
  else batches = recordingBatches(schedule, paths.length > 0);
  return batches.map((batch) => ({ ...batch, files: narrow(batch.files, paths) }));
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

function sliceBatch(schedule: Durations, slice: number): Batch {
  if (!sliceNumbers(schedule).includes(slice)) throw new Error(`There is no slice ${slice}; see npm run slices`);
  return { title: `Slice ${slice}`, files: filesInSlice(schedule, slice), isThorough: true };
}

function ciBatches(schedule: Durations): Batch[] {
  const current = readCurrentSlice();
  const fixed = { title: "Fixed part", files: filesInSlice(schedule, FIXED_SLICE), isThorough: false };
  return [...(current === FIXED_SLICE ? [] : [fixed]), sliceBatch(schedule, current)];
}

function unslicedBatch(schedule: Durations): Batch {
  return { title: "Only in the full run", files: [...schedule.keys()].filter(isFullRunOnly), isThorough: true };
}

function fullRunBatches(schedule: Durations): Batch[] {
  return [...sliceNumbers(schedule).map((slice) => sliceBatch(schedule, slice)), unslicedBatch(schedule)];
}

/** Each file is measured with the cases that CI usually runs. */
function recordingBatches(schedule: Durations, includesMeasured: boolean): Batch[] {
  const files = [...schedule.keys()].filter((file) => includesMeasured || !isMeasured(schedule, file));
  return [
    { title: "Fixed part", files: files.filter(isFixed), isThorough: false },
    { title: "Other files", files: files.filter((file) => !isFixed(file)), isThorough: true },
  ];
}

const narrow = (files: readonly string[], paths: readonly string[]): readonly string[] =>
  paths.length === 0 ? files : files.filter((file) => paths.some((path) => file.includes(path) || path.endsWith(file)));
