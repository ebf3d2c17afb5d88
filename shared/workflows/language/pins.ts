/**
 * Resolves a run's pins (the seed, start time and limits that are fixed when it starts), and checks them on resume.
 * The `L…` error codes are defined in `codes.ts`.
 */
import { LanguageError, type Problem, diagnose } from "./diagnostics.ts";
import type { Pins } from "./types.ts";

/** The default language. */
export const LANGUAGE_VERSION = "1";
/** The language exactly as the specification defines it. */
export const STANDARD_LANGUAGE = "2";

/** Raised by a release that corrects what a program computes. A run keeps the behaviour that it started with. */
export const REVISION = 3;

export const isSupportedLanguage = (version: string): boolean =>
  version === LANGUAGE_VERSION || version === STANDARD_LANGUAGE;

export type PinOverrides = { readonly [Name in keyof Pins]?: Pins[Name] | undefined };

export function resolvePins(runId: string, startedAt: number, overrides: PinOverrides = {}): Pins {
  return assertPins({
    seed: overrides.seed ?? runId,
    startedAt: overrides.startedAt ?? startedAt,
    yieldEvery: overrides.yieldEvery ?? 1024,
    stepBudget: overrides.stepBudget ?? 1_000_000,
    effectCeiling: overrides.effectCeiling ?? 10_000,
    languageVersion: overrides.languageVersion ?? LANGUAGE_VERSION,
    revision: overrides.revision ?? REVISION,
  });
}

/** Returns the recorded pins. Throws if this engine cannot use them, or if the caller asks for different ones. */
export function assertPins(recorded: Pins | undefined, requested: PinOverrides = {}): Pins {
  const error = (problem: Problem): LanguageError => new LanguageError(diagnose({ file: "", source: "" }, problem));
  if (recorded === undefined) throw error({ code: "L5021" });
  for (const name of Object.keys(requested) as (keyof Pins)[]) {
    if (requested[name] === undefined || requested[name] === recorded[name]) continue;
    const message = `the run's ${name} is ${recorded[name]}, not ${requested[name]}`;
    throw error({ code: name === "languageVersion" ? "L5008" : "L5009", message });
  }
  if (!isSupportedLanguage(recorded.languageVersion)) throw error({ code: "L5023" });
  return recorded;
}

/** How long a checkpoint without a `timeout` waits in the standard language, and a question that `once` asks. */
export const DEFAULT_CHECKPOINT_MS = 7 * 86_400_000;

/** The most levels of child runs below a run that a caller started, and the most such runs in all. */
export const CHILD_LIMITS = { depth: 8, count: 1000 } as const;
