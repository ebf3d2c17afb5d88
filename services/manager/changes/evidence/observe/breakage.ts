/**
 * Chooses how to break a file. Where the language allows it, the file stays valid and tidy, so that a linter accepts it
 * and only a command that compiles or runs it fails.
 */
import { isTypeTest, kindOf, languageOf } from "./file-kinds.ts";

export type Breakage = { readonly how: "append" | "insert" | "replace"; readonly text: string };

export type BreakageOptions = {
  /** A number that the error will probably quote. It needs no quotes, about whose style linters disagree. */
  readonly marker: number;
  /** Whether to break only the file's tests. */
  readonly isTest: boolean;
  /** The style of the project's JavaScript. */
  readonly usesSemicolons: boolean;
};

const append = (text: string): Breakage => ({ how: "append", text });
const replace = (text: string): Breakage => ({ how: "replace", text });

/** A compiled file keeps its text, which may have a build condition. */
export function breakageOf(path: string, { marker, isTest, usesSemicolons }: BreakageOptions): Breakage {
  const invalid = `)( broken_by_cotal_${marker}`;
  if (kindOf(path) === "types" || isTypeTest(path)) return replace(invalid);
  switch (languageOf(path)) {
    case "javascript":
      return replace(`throw new Error(String(${marker}))${usesSemicolons ? ";" : ""}`);
    case "python":
      return replace(`raise RuntimeError(${marker})`);
    case "ruby":
      return replace(`raise ${marker}.to_s`);
    case "php":
      return replace(`<?php\n\nthrow new Exception((string) ${marker});`);
    case "shell":
      return replace(`echo ${marker} >&2\nexit 1`);
    case "c":
      // A build often compiles tests that the command does not run.
      return isTest
        ? append(`__attribute__((constructor)) static void broken_by_cotal(void) { __builtin_trap(); }`)
        : append(`#error broken_by_cotal_${marker}`);
    case "go":
      return append(`var _ = brokenByCotal${marker}`);
    case "rust":
      return append(`${isTest ? "#[cfg(test)]\n" : ""}compile_error!("broken by Cotal ${marker}");`);
    case "jvm":
      // Maven compiles integration tests without running them.
      return isTest && path.endsWith(".java")
        ? { how: "insert", text: `static { if (true) throw new IllegalStateException("${marker}"); }` }
        : replace(invalid);
    default:
      return replace(invalid);
  }
}
