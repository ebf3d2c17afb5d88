/** Reads a workflow file and prints its errors and warnings. */
import { readTextFile } from "../../../shared/files/text.ts";
import { type Diagnostic, type Program, check, compile, formatDiagnostic } from "../../../shared/language/index.ts";
import type { Output } from "../../output/output.ts";
import { oneLine, plural } from "../../output/text.ts";

export function printDiagnostic(diagnostic: Diagnostic, out: Output): void {
  out.item({ kind: "diagnostic", ...diagnostic }, ...formatDiagnostic(diagnostic).split("\n").map(oneLine), "");
}

/** Returns undefined if the program has errors. */
export function loadProgram(file: string, out: Output): Program | undefined {
  const source = readTextFile(file);
  const diagnostics = check(source, file);
  for (const diagnostic of diagnostics) printDiagnostic(diagnostic, out);
  const errors = diagnostics.filter(({ severity }) => severity === "error").length;
  if (errors === 0) return compile(source, file);
  out.item({ kind: "checked", file, valid: false, errors }, `${oneLine(file)} has ${plural(errors, "error")}.`);
  return undefined;
}
