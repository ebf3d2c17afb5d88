/** Refuses a migration that would change something a second time, unless the caller has accepted that. */
import type { Orphan, Program, RunState } from "../../../shared/workflows/language/index.ts";
import { type Repeat, findRepeats } from "./find-repeats.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { REPEATS_DETAIL, type RepeatedSteps } from "../../../shared/workflows/contract/repeats.ts";
import type { RunRow } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { loadRun } from "../runs/loaded-run.ts";

const MAX_LISTED = 10;
const LOOKUP_MS = 3000;

type Migration = {
  readonly run: RunState & { readonly source: string };
  readonly program: Program;
  readonly orphans: readonly Orphan[];
  readonly overrides: readonly string[];
};

/** An override also covers the steps inside a scope and, without its `#N`, every repetition of a step. */
export const isOverridden = (key: string, overrides: readonly string[]): boolean =>
  overrides.some((given) => key === given || key.startsWith(`${given}/`) || key.startsWith(`${given}#`));

export const overrideFlag = (keys: readonly string[]): string =>
  `--override ${keys.map((key) => `'${key.replaceAll("'", `'\\''`)}'`).join(" ")}`;

export async function assertNoRepeats(host: HostContext, row: RunRow, migration: Migration): Promise<void> {
  const { run, program, orphans, overrides } = migration;
  const found = await findRepeats(host.compile(run.source, row.name, run.pins.languageVersion), program, run, orphans);
  const repeats = await withoutReads(
    host,
    row,
    found.filter(({ key }) => !isOverridden(key, overrides)),
  );
  const [first] = repeats;
  if (first === undefined) return;
  const keys = repeats.map(({ key }) => (repeats.length > MAX_LISTED ? key.replace(/#.*/s, "") : key));
  const detail: RepeatedSteps = {
    kind: REPEATS_DETAIL,
    steps: repeats.slice(0, MAX_LISTED).map(({ key, as }) => ({ key, as })),
    total: repeats.length,
    overrides: [...new Set(keys)],
  };
  const what = `the finished step ${first.key} again${first.as === undefined ? "" : `, as ${first.as}`}`;
  const more = repeats.length > 1 ? ` (and ${repeats.length - 1} more)` : "";
  const flag = overrideFlag(detail.overrides);
  throw new CotalError(
    ErrorCode.FailedPrecondition,
    `the new program ${first.as === undefined ? "may" : "would"} run ${what}${more}`,
    {
      outcome: Outcome.NotExecuted,
      next: `keep the name and scope of each finished step, or accept the repeat with cotal run migrate ${flag}`,
      details: [detail],
    },
  );
}

/** Asks each endpoint, as the run, whether its command only reads. Without an answer, the command counts as a write. */
async function withoutReads(host: HostContext, row: RunRow, repeats: readonly Repeat[]): Promise<readonly Repeat[]> {
  if (!repeats.some(({ kind }) => kind === "call")) return repeats;
  const run = await loadRun(host, row);
  const isRead = async ({ kind, input }: Repeat): Promise<boolean> => {
    const { endpoint, command } = kind === "call" && isObject(input) ? input : {};
    if (typeof endpoint !== "string" || typeof command !== "string") return false;
    return (await (await run.client()).endpoints.resolve(endpoint, command, LOOKUP_MS)).command.effect === "read";
  };
  const reads = await Promise.all(repeats.map((repeat) => isRead(repeat).catch(() => false)));
  await run.close();
  return repeats.filter((_, index) => reads[index] !== true);
}
