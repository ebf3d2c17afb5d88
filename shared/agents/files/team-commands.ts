/** The `commands` of a team file: the programs that workflows may run. See docs/guides/changes.md. */
import { z } from "zod";
import { ID_TOKEN } from "../../core/contract/grammar.ts";
import { isObject } from "../../core/contract/json.ts";
import { PersonaFields } from "./persona.ts";
import { type YamlFile, omitEmpty } from "./yaml-file.ts";

const { command, env, turnTimeout } = PersonaFields.shape;
const ReportPath = z.string().min(1).max(1000);
const Coverage = z.union(
  [z.stringbool(), ReportPath.transform((path) => [path]), z.array(ReportPath).min(1).max(50)],
  "expected false, or the path of a coverage report, or a list of up to 50 paths",
);
const TeamCommand = z.strictObject({
  command: command.unwrap(),
  /** Whether the command may run again after an interruption. */
  repeatable: z.stringbool("expected true or false").default(false),
  /** Whether `cotal do` runs it after each turn, and its tests only before the question. */
  quick: z.stringbool("expected true or false").optional(),
  /** Whether, as a check, it may run at the same time as other checks that declare this. */
  parallel: z.stringbool("expected true or false").optional(),
  /** Whether, as the command `teardown`, it runs by itself whenever a worktree is given up. */
  automatic: z.stringbool("expected true or false").optional(),
  /** As a check: false not to measure which changed lines run, or the coverage reports that the command writes. */
  coverage: Coverage.optional(),
  /** In milliseconds. */
  timeout: turnTimeout,
  env,
});
export type TeamCommand = z.infer<typeof TeamCommand>;

const Entries = z.record(z.string(), z.unknown(), 'expected indented lines such as "test: [npm, test]"');

/** Throws `bad-request` with the file, line and field. */
export function parseCommands(yaml: YamlFile): ReadonlyMap<string, TeamCommand> {
  const entries = Object.entries(yaml.parse(Entries, yaml.fields["commands"] ?? {}, ["commands"]));
  return new Map(
    entries.map(([name, entry]) => {
      const path = ["commands", name];
      if (!ID_TOKEN.test(name)) throw yaml.error(path, "use 1 to 64 letters, digits, _ and - as the name");
      const parsed = yaml.parse(TeamCommand, isObject(entry) ? omitEmpty(entry) : { command: entry }, path);
      if (parsed.automatic !== undefined && name !== "teardown")
        throw yaml.error([...path, "automatic"], "only the command teardown can have this field");
      return [name, parsed];
    }),
  );
}
