/** Reads a workflow file and prints its errors and warnings. */
import { Option } from "commander";
import { readWorkflow } from "../../../shared/workflows/client/read-workflow.ts";
import { check, compile } from "../../../shared/application/language.ts";
import {
  type Diagnostic,
  LanguageError,
  type Program,
  formatDiagnostic,
} from "../../../shared/workflows/language/index.ts";
import { LANGUAGE_VERSION, STANDARD_LANGUAGE } from "../../../shared/workflows/language/pins.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine, plural } from "../../core/output/text.ts";

export const languageOption = (): Option =>
  new Option(
    "--language <version>",
    `the workflow language: ${LANGUAGE_VERSION} (default) accepts ordinary JavaScript, and ${STANDARD_LANGUAGE} is the standard`,
  ).choices([LANGUAGE_VERSION, STANDARD_LANGUAGE]);

export function printDiagnostic(diagnostic: Diagnostic, out: Output): void {
  out.item({ kind: "diagnostic", ...diagnostic }, ...formatDiagnostic(diagnostic).split("\n").map(oneLine), "");
}

/** Returns undefined if the program has errors. Its source includes the files that it imports. */
export const loadProgram = (file: string, out: Output, language?: string): Program | undefined =>
  load(readWorkflow(file).source, file, out, language);

/** Accepts a program for an existing run in either language. The host checks it in the run's own. */
export function loadReplacement(file: string, out: Output): Program | undefined {
  const { source } = readWorkflow(file);
  const isValid = (language: string): boolean =>
    check(source, file, language).every(({ severity }) => severity !== "error");
  return load(source, file, out, [LANGUAGE_VERSION, STANDARD_LANGUAGE].find(isValid));
}

function load(source: string, file: string, out: Output, language: string | undefined): Program | undefined {
  try {
    const program = compile(source, file, language);
    for (const warning of program.warnings) printDiagnostic(warning, out);
    return program;
  } catch (thrown) {
    if (!(thrown instanceof LanguageError)) throw thrown;
  }
  // The error does not have the warnings.
  const diagnostics = check(source, file, language);
  for (const diagnostic of diagnostics) printDiagnostic(diagnostic, out);
  const errors = diagnostics.filter(({ severity }) => severity === "error").length;
  out.item({ kind: "checked", file, valid: false, errors }, `${oneLine(file)} has ${plural(errors, "error")}.`);
  return undefined;
}
