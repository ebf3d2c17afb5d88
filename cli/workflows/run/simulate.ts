/** `cotal run simulate`: runs a workflow against scripted answers, on a virtual clock. */
import type { Command } from "commander";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { type Simulation, dryRun, parseScript } from "../../../shared/workflows/language/index.ts";
import type { Json } from "../../../shared/core/contract/canonical.ts";
import { Exit, argument } from "../../core/exit.ts";
import { jsonArgument } from "../../core/json-argument.ts";
import type { Item, Output } from "../../core/output/output.ts";
import { oneLine, plural, tableWithHeader } from "../../core/output/text.ts";
import { formatAge } from "../../core/output/time.ts";
import { type Invocation, handle } from "../../program.ts";
import { languageOption, loadProgram, printDiagnostic } from "./program-file.ts";

type Options = {
  readonly input?: string;
  readonly script?: string;
  readonly defaults?: boolean;
  readonly seed?: string;
  readonly language?: string;
};
type Row = { readonly order: number; readonly item: Item; readonly cells: string[] };

const EXAMPLES = `
Examples:
  $ cotal run simulate review.js --defaults
  $ cotal run simulate review.js --defaults --script '{"review":{"result":{"approved":false,"feedback":"Add tests"}}}'
  $ cotal run simulate review.js --script @answers.json`;

const DETAIL_WIDTH = 70;

export function registerSimulate(run: Command): void {
  const command = run
    .command("simulate <file>")
    .description("Run a workflow with scripted answers and a virtual clock. Needs no space.")
    .option("--input <json>", "the value of cotal.input: JSON, @FILE, or - for standard input")
    .option("--script <json>", "answers by step name: JSON, @FILE, or - for standard input")
    .option("--defaults", "give steps that have no scripted answer a successful placeholder")
    .option("--seed <text>", "seed for random(), randomInt() and pick()")
    .addOption(languageOption())
    .addHelpText("after", EXAMPLES);
  handle(command, simulate);
}

async function simulate({ options, out }: Invocation<Options>, file = ""): Promise<Exit> {
  const input = (await jsonArgument("--input", options.input)) as Json | undefined;
  const answers = await jsonArgument("--script", options.script ?? "{}");
  const script = argument(() => parseScript(answers));
  const program = loadProgram(file, out, options.language);
  if (program === undefined) return Exit.Refused;
  const startedAt = Date.now();
  const simulation = await dryRun(program, {
    input,
    script,
    startedAt,
    defaults: options.defaults,
    seed: options.seed,
    languageVersion: options.language,
  });
  printTimeline(simulation, startedAt, out);
  printResult(simulation, out);
  return simulation.result.state === "completed" ? Exit.Done : Exit.Refused;
}

function printTimeline({ steps, logs }: Simulation, startedAt: number, out: Output): void {
  const logRows = logs.map(({ text, line, at, afterSteps }): Row => ({
    order: afterSteps,
    item: { kind: "log", text, line, offsetMs: at - startedAt },
    cells: [`+${formatAge(at - startedAt)}`, String(line), "log", "", text],
  }));
  const stepRows = steps.map(({ key, line, input, entry }): Row => {
    const { status = "pending", result, error, cancel } = entry;
    const offsetMs = entry.startedAt - startedAt;
    const detail = error?.message ?? (cancel ? `${cancel.winner} won` : JSON.stringify(result ?? undefined));
    return {
      order: entry.seq,
      item: { kind: "step", key, line, offsetMs, input, status, result, error },
      cells: [`+${formatAge(offsetMs)}`, String(line), key, status, keepStart(detail ?? "", DETAIL_WIDTH, "...")],
    };
  });
  // A log sorts before the next step that began: both have the same `order`, and the sort is stable.
  const rows = [...logRows, ...stepRows].sort((a, b) => a.order - b.order);
  for (const { item } of rows) out.item(item);
  const lines = tableWithHeader(
    ["time", "line", "step", "status", "result"],
    rows.map(({ cells }) => cells.map(oneLine)),
  );
  if (lines.length > 0) out.lines(lines.join("\n"), "");
}

function printResult({ runId, result, steps, elapsed, unused }: Simulation, out: Output): void {
  const item = { kind: "simulation", runId, state: result.state, steps: steps.length, elapsedMs: elapsed };
  const summary = `${plural(steps.length, "step")} and ${formatAge(elapsed)} of simulated time`;
  if (unused.length > 0) {
    out.notice(
      { kind: "unused-answers", names: unused },
      `No step used the scripted answers for: ${oneLine(unused.join(", "))}`,
    );
  }
  const { error } = result;
  if (error) printDiagnostic(error, out);
  if (result.state === "completed") {
    out.item(
      { ...item, output: result.output, error },
      `Completed after ${summary}.`,
      `Output: ${oneLine(JSON.stringify(result.output))}`,
    );
    return;
  }
  out.item({ ...item, output: null, error }, `Failed after ${summary}.`);
}
