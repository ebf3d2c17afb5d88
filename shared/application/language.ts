/** The workflow language that users have: the core's, with the application's steps. */
import { StepTable } from "../workflows/language/library/step-table.ts";
import { type Program, checkWith, compileWith } from "../workflows/language/program.ts";
import type { Diagnostic } from "../workflows/language/types.ts";
import { ADDED_STEPS } from "./language/steps.ts";

/** Every step that a workflow can use. */
export const STEPS = new StepTable(ADDED_STEPS);

/** Returns a program's errors and warnings in source order. */
export const check = (source: string, file?: string, language?: string): Diagnostic[] =>
  checkWith(STEPS, source, file, language);

/** Throws a `LanguageError` with every error if the program is invalid. */
export const compile = (source: string, file?: string, language?: string): Program =>
  compileWith(STEPS, source, file, language);
