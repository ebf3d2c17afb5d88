/** Checks and compiles a workflow program in the language that users have, which includes this feature's steps. */
import { type Program, checkWith, compileWith } from "../../workflows/language/program.ts";
import type { Diagnostic } from "../../workflows/language/types.ts";
import { STEPS } from "./steps.ts";

/** Returns a program's errors and warnings in source order. */
export const check = (source: string, file?: string, language?: string): Diagnostic[] =>
  checkWith(STEPS, source, file, language);

/** Throws a `LanguageError` with every error if the program is invalid. */
export const compile = (source: string, file?: string, language?: string): Program =>
  compileWith(STEPS, source, file, language);
