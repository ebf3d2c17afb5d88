/** The `commands` of a team file: the programs that workflows may run. See docs/coding/changes.md. */
import { z } from "zod";
import { ID_TOKEN } from "../../core/contract/grammar.ts";
import { isObject } from "../../core/contract/json.ts";
import { PersonaFields } from "./persona.ts";
import { type YamlFile, omitEmpty } from "./yaml-file.ts";

const { command, env, turnTimeout } = PersonaFields.shape;
const ReportPath = z.string().min(1).max(1000);
const reportsOf = (kind: string) =>
  z.union(
    [z.stringbool(), ReportPath.transform((path) => [path]), z.array(ReportPath).min(1).max(50)],
    `expected false, or the path of a ${kind} report, or a list of up to 50 paths`,
  );
const SUITES_HINT = "expected a list of 1 to 20 shell commands";
const Suites = z
  .array(z.string(SUITES_HINT).trim().min(1, SUITES_HINT), SUITES_HINT)
  .min(1, SUITES_HINT)
  .max(20, SUITES_HINT);
const TeamCommand = z.strictObject({
  command: command.unwrap(),
  /** Shell commands that a check runs and reports one by one. `command` is then the script that joins them. */
  suites: Suites.optional(),
  /** Whether the command may run again after an interruption. */
  repeatable: z.stringbool("expected true or false").default(false),
  /** Whether `cotal do` runs it after each turn, and its tests only before the question. */
  quick: z.stringbool("expected true or false").optional(),
  /** Whether, as a check, it may run at the same time as other checks that declare this. */
  parallel: z.stringbool("expected true or false").optional(),
  /** Whether, as the command `teardown`, it runs by itself whenever a worktree is given up. */
  automatic: z.stringbool("expected true or false").optional(),
  /** As a check: false not to measure which changed lines run, or the coverage reports that the command writes. */
  coverage: reportsOf("coverage").optional(),
  /** As a check: false not to compare tests by name, or the test reports that the command writes. */
  report: reportsOf("test").optional(),
  /** In milliseconds. */
  timeout: turnTimeout,
  env,
});
export type TeamCommand = z.infer<typeof TeamCommand>;

const Entries = z.record(z.string(), z.unknown(), 'expected indented lines such as "test: [npm, test]"');

/** Returns a shell script that succeeds only if every suite does. Each starts in the same directory. */
export function joinSuites(suites: readonly string[]): string {
  // A comment or a here-document would swallow a parenthesis on its last line.
  return suites.map((suite) => (/[#\n]/.test(suite) ? `(${suite}\n)` : `( ${suite} )`)).join(" && ");
}

function fieldsOf(yaml: YamlFile, entry: unknown, path: string[]): object {
  if (!isObject(entry)) return { command: entry };
  const fields = omitEmpty(entry);
  if (fields["suites"] === undefined) return fields;
  if (fields["command"] !== undefined) throw yaml.error([...path, "suites"], "give either command or suites, not both");
  const suites = yaml.parse(Suites, fields["suites"], [...path, "suites"]);
  return { ...fields, command: ["sh", "-c", joinSuites(suites)] };
}

/** Throws `bad-request` with the file, line and field. */
export function parseCommands(yaml: YamlFile): ReadonlyMap<string, TeamCommand> {
  const entries = Object.entries(yaml.parse(Entries, yaml.fields["commands"] ?? {}, ["commands"]));
  return new Map(
    entries.map(([name, entry]) => {
      const path = ["commands", name];
      if (!ID_TOKEN.test(name)) throw yaml.error(path, "use 1 to 64 letters, digits, _ and - as the name");
      const parsed = yaml.parse(TeamCommand, fieldsOf(yaml, entry, path), path);
      if (parsed.automatic !== undefined && name !== "teardown")
        throw yaml.error([...path, "automatic"], "only the command teardown can have this field");
      return [name, parsed];
    }),
  );
}
