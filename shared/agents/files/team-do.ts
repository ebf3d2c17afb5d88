/**
 * The section `do` of a team file: the defaults of the options of `cotal do`. See docs/reference/changes.md.
 *
 * Invariant: the file comes from a repository, so nothing here lets an agent do more, or takes a decision from the user.
 */
import { z } from "zod";
import { COMPLETE_PRESETS } from "./persona.ts";
import { Fields, type YamlFile, parseKnownFields } from "./yaml-file.ts";

export const MAX_ATTEMPTS = 5;
export const MAX_JOBS = 16;

/** A name such as `high`, `claude-opus-4-1[1m]` or `local/qwen3:8b`. It must not pass for an option of a program. */
export const MODEL_SETTING = /^\w[\w.:/@+[\]-]{0,199}$/;

const Preset = z.enum(
  COMPLETE_PRESETS,
  `expected one of ${COMPLETE_PRESETS.join(", ")}; a persona has its own permissions, so name it with the option`,
);
const ModelSetting = z.string("expected one name").regex(MODEL_SETTING, "expected one name, without spaces");
const Flag = z.stringbool("expected true or false");
const upTo = (maximum: number) => {
  const expected = `expected a whole number from 1 to ${maximum}`;
  return z.string(expected).transform(Number).pipe(z.int(expected).min(1, expected).max(maximum, expected));
};

const DoDefaults = z
  .object({
    coder: Preset,
    model: ModelSetting,
    effort: ModelSetting,
    reviewer: Preset,
    reviewerModel: ModelSetting,
    reviewerEffort: ModelSetting,
    fallback: Preset,
    planner: Preset,
    attempts: upTo(MAX_ATTEMPTS),
    jobs: upTo(MAX_JOBS),
    budget: z.union(
      [z.string(), z.array(z.string()).transform((all) => all.join(","))],
      "expected limits such as 5usd",
    ),
    sandbox: Flag,
    pr: Flag,
  })
  .partial();
export type DoDefaults = z.infer<typeof DoDefaults>;

const NOT_FROM_A_FILE = {
  permissions: "it decides what agents may do without asking you",
  follow: "it pushes updates without asking you",
  approve: "it decides which changes you are asked about",
  allowOldFailures: "it lets a change whose tests fail land without asking you",
};

/** Throws `bad-request` with the file, line and field. */
export function parseDoDefaults(yaml: YamlFile): DoDefaults {
  const given = yaml.parse(Fields, yaml.fields["do"] ?? {}, ["do"]);
  for (const [field, reason] of Object.entries(NOT_FROM_A_FILE)) {
    if (field in given)
      throw yaml.error(
        ["do", field],
        `a repository cannot set this, because ${reason}`,
        `remove it, and use --${field.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`,
      );
  }
  if ("check" in given) throw yaml.error(["do", "check"], "unknown field", "declare the command test under commands");
  const defaults = parseKnownFields(yaml, DoDefaults, given, ["do"]);
  const needs = { model: "coder", effort: "coder", reviewerModel: "reviewer", reviewerEffort: "reviewer" } as const;
  for (const [field, job] of Object.entries(needs)) {
    if (field in defaults && defaults[job] === undefined)
      throw yaml.error(["do", field], "its values depend on the agent program", `also set ${job}`);
  }
  return defaults;
}
