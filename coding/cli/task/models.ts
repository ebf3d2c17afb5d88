/** The options that choose the model and the effort of a task's agents. */
import { Option } from "commander";
import type { Persona, PresetName } from "../../../shared/agents/files/persona.ts";
import { MODEL_SETTING } from "../../../shared/agents/files/team-do.ts";
import { UsageError } from "../../../cli/core/exit.ts";

export type ModelOptions = {
  readonly model?: string | undefined;
  readonly effort?: string | undefined;
  readonly reviewerModel?: string | undefined;
  readonly reviewerEffort?: string | undefined;
};
/** What the user chose for one agent. */
export type ModelChoice = Pick<ModelOptions, "model" | "effort">;

/** The settings that a program is known to lack. Any other program is asked when it starts. */
const LACKING: Partial<Record<PresetName, readonly (keyof ModelChoice)[]>> = {
  scripted: ["model", "effort"],
  terminal: ["model", "effort"],
  program: ["model", "effort"],
  gemini: ["effort"],
};

function settingOption(flags: string, description: string): Option {
  const option = new Option(flags, description);
  return option.argParser((value) => {
    if (MODEL_SETTING.test(value)) return value;
    throw new UsageError(`${option.long} takes one name, without spaces`, {
      next: "use the agent program's own name for it",
    });
  });
}

export const modelOptions = (): Option[] => [
  settingOption("--model <model>", "the coder's model, by its program's name for it"),
  settingOption("--effort <level>", "how much the coder's model reasons, such as low or high"),
  settingOption("--reviewer-model <model>", "the reviewer's model"),
  settingOption("--reviewer-effort <level>", "how much the reviewer's model reasons"),
];

export const coderChoice = ({ model, effort }: ModelOptions): ModelChoice => ({ model, effort });
export const reviewerChoice = (options: ModelOptions): ModelChoice => ({
  model: options.reviewerModel,
  effort: options.reviewerEffort,
});

export const isChosen = ({ model, effort }: ModelChoice): boolean => (model ?? effort) !== undefined;

/** Returns the persona's fields for a choice. Throws if its program cannot honour it. */
export function personaFields(
  job: string,
  { agent }: Persona,
  choice: ModelChoice,
): Pick<Persona, "model" | "variant"> {
  const lacking = agent && LACKING[agent]?.find((setting) => choice[setting] !== undefined);
  if (lacking !== undefined) {
    throw new UsageError(
      `the ${job} cannot use the ${lacking} ${choice[lacking]}, because ${agent} has no such setting`,
      {
        next: `omit it, or choose another ${job}`,
      },
    );
  }
  const { model, effort } = choice;
  return { ...(model !== undefined && { model }), ...(effort !== undefined && { variant: effort }) };
}

export function describeChoice({ model, effort }: ModelChoice): string[] {
  return [...(model === undefined ? [] : [model]), ...(effort === undefined ? [] : [`effort ${effort}`])];
}
