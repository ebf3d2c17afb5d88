/** Reads the workflows that a team file publishes or schedules. */
import { basename } from "node:path";
import type { Application, TeamPublication, TeamSchedule } from "../../../../shared/agents/files/team-application.ts";
import { badRequest, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { parseBudget } from "../../../../shared/workflows/contract/budget.ts";
import { firstTick } from "../../../../shared/workflows/cron.ts";
import { LANGUAGE_VERSION, STANDARD_LANGUAGE } from "../../../../shared/workflows/language/pins.ts";
import type { Output } from "../../../core/output/output.ts";
import { loadProgram } from "../../../workflows/run/program-file.ts";

/** The arguments of `Runs.start`, without the input. */
export type WorkflowStart = {
  readonly source: string;
  readonly name: string;
  readonly language: typeof LANGUAGE_VERSION | typeof STANDARD_LANGUAGE | undefined;
  readonly budget: string | undefined;
};
export type Workflows = ReadonlyMap<TeamPublication | TeamSchedule, WorkflowStart>;

/** Prints the errors of a program, and throws `bad-request` for the first entry that has a mistake. */
export function loadWorkflows(out: Output, { publications, schedules }: Application): Workflows {
  const loaded = new Map<TeamPublication | TeamSchedule, WorkflowStart>();
  for (const [section, entries] of [
    ["publications", publications],
    ["schedules", schedules],
  ] as const) {
    for (const entry of entries) {
      try {
        if ("cron" in entry) firstTick(entry, Date.now());
        if (entry.workflow !== undefined) loaded.set(entry, load(out, entry.workflow, entry));
      } catch (thrown) {
        const { message, next = "correct the team file" } = toCotalError(thrown);
        throw badRequest(`${section}.${entry.name}: ${message}`, next);
      }
    }
  }
  return loaded;
}

function load(out: Output, file: string, entry: TeamPublication | TeamSchedule): WorkflowStart {
  const { budget } = entry;
  if (budget !== undefined) parseBudget(budget);
  const language = ([LANGUAGE_VERSION, STANDARD_LANGUAGE] as const).find((version) => version === entry.language);
  if (language !== entry.language)
    throw badRequest("its language is unknown", `use ${LANGUAGE_VERSION} or ${STANDARD_LANGUAGE}`);
  const program = loadProgram(file, out, language);
  if (program === undefined) throw badRequest(`${file} is not a valid workflow`, "correct the errors above");
  const unknown = ("checkpoints" in entry ? entry.checkpoints : [])?.find((name) => !program.source.includes(name));
  if (unknown !== undefined)
    out.note(`Warning: ${basename(file)} does not mention the checkpoint ${JSON.stringify(unknown)}.`);
  return { source: program.source, name: basename(file), language, budget };
}
