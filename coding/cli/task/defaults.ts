/** Fills in the options of `cotal do` from the section `do` of the project's `cotal.yaml`. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type DoDefaults, parseDoDefaults } from "../../../shared/agents/files/team-do.ts";
import { TEAM_FILE, readTeamYaml } from "../../../shared/agents/files/team-file.ts";
import { similarName } from "../../../shared/agents/files/yaml-file.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { parseBudget } from "../../../shared/workflows/contract/budget.ts";
import type { TaskOptions } from "./task.ts";

/** Those of a task or a plan. */
type AnyOptions = TaskOptions & {
  readonly planner?: string;
  readonly jobs?: number;
  readonly approve?: string | undefined;
};

/** `rows` tell the user which defaults apply. */
type WithDefaults<Options> = { readonly options: Options; readonly rows: string[][] };

export function withDefaults<Options extends AnyOptions>(directory: string, given: Options): WithDefaults<Options> {
  const file = join(directory, TEAM_FILE);
  if (given.defaults === false || !existsSync(file)) return { options: given, rows: [] };
  // `--no-sandbox` is a choice. Any other option is false only because it was left out.
  const isGiven = (name: string): boolean =>
    name === "sandbox" ? given.sandbox !== undefined : (given[name as keyof AnyOptions] ?? false) !== false;
  // The file cannot turn anything off, such as the default sandbox, because someone else may have written it.
  const used = Object.entries(applicable(readDefaults(file), given)).filter(
    ([name, value]) => value !== undefined && value !== false && !isGiven(name),
  );
  const { sandbox, ...others }: DoDefaults = Object.fromEntries(used);
  const text = used.map(([name, value]) => (value === true ? name : `${name} ${value}`)).join(", ");
  return {
    // Only the user's own `--sandbox` takes the place of approvals.
    options: { ...given, ...others, ...(sandbox === true && { isConfined: true }) },
    rows: used.length === 0 ? [] : [[TEAM_FILE, text]],
  };
}

function readDefaults(file: string): DoDefaults {
  const yaml = readTeamYaml(file);
  const misspelt = Object.keys(yaml.fields).find((name) => name !== "do" && similarName(name, ["do"]) !== undefined);
  if (misspelt !== undefined) throw yaml.error([misspelt], "unknown field", "use do");
  const defaults = parseDoDefaults(yaml);
  try {
    if (defaults.budget !== undefined) parseBudget(defaults.budget);
  } catch (thrown) {
    const { message, next } = toCotalError(thrown);
    throw yaml.error(["do", "budget"], message, next);
  }
  return defaults;
}

/** Leaves out the defaults that do not go with the user's options. */
function applicable(defaults: DoDefaults, given: AnyOptions): DoDefaults {
  const hasOtherCoder = (given.coder ?? defaults.coder) !== defaults.coder;
  const hasOtherReviewer = (given.reviewer ?? defaults.reviewer) !== defaults.reviewer;
  const isPlan = given.isPartOfPlan === true;
  return {
    ...defaults,
    ...(hasOtherCoder && { model: undefined, effort: undefined }),
    ...(hasOtherReviewer && { reviewerModel: undefined, reviewerEffort: undefined }),
    ...((isPlan || given.coder?.includes(",") === true) && { attempts: undefined }),
    ...(!isPlan && { planner: undefined, jobs: undefined }),
    // A plan with a pull request asks only once.
    ...(isPlan && given.approve !== "end" && given.pr !== true && { pr: undefined }),
  };
}
