/**
 * Reads a table of settings once, at startup. The same table generates `docs/reference/settings.md`.
 *
 * An option overrides the environment, which overrides the default. A setting without a default is required unless its
 * schema accepts `undefined`.
 *
 * Invariants
 * 1. An empty variable counts as unset.
 * 2. All problems are reported together, each with the variable, the expected form and an example.
 * 3. Errors never include a value, which could be a misplaced secret.
 * 4. Secrets are given as file paths (`secrets.ts`).
 */
import type { z } from "zod";
import { CotalError, ErrorCode, Outcome } from "../../core/contract/errors.ts";
import { inspectSecret } from "./secrets.ts";

export type VariableName = `COTAL_${string}`;

export type Setting<T> = {
  readonly env: VariableName;
  /** Accepts either the variable's text or a typed value. `settings.ts` has common schemas. */
  readonly schema: z.ZodType<T>;
  readonly default?: T;
  /** One or two sentences for the manual. */
  readonly doc: string;
  readonly example: string;
  /** The value is the path of a secret file, which is checked at startup. */
  readonly secretFile?: true;
};

/** Infers a setting's type from its schema and type-checks its default. */
export function setting<T>(spec: Omit<Setting<T>, "default"> & { readonly default?: NoInfer<T> }): Setting<T> {
  return spec;
}

export type Settings = Readonly<Record<string, Setting<unknown>>>;
export type SettingValues<S extends Settings> = {
  readonly [K in keyof S]: S[K] extends Setting<infer T> ? T : never;
};

export type ConfigSource<V> = {
  /** Overrides from a CLI flag or a test. `undefined` values are ignored. */
  readonly options?: { readonly [K in keyof V]?: V[K] | undefined };
  readonly env: Readonly<Record<string, string | undefined>>;
};

export type Config<V> = {
  /** The prefix of this daemon's own variables. An unknown variable with it causes a warning. */
  readonly prefix: VariableName;
  readonly settings: Settings;
  /** Throws one `bad-request` that lists every problem. */
  readonly read: (source: ConfigSource<V>) => { readonly values: V; readonly warnings: readonly string[] };
};

/** The `kind` of each entry in the error's `details`. */
const CONFIG_PROBLEM = "ai.cotal.config.problem";

export function variableNames(settings: Settings): VariableName[] {
  return Object.values(settings).map(({ env }) => env);
}

export function defineConfig<const S extends Settings>(prefix: VariableName, settings: S): Config<SettingValues<S>> {
  const names = variableNames(settings);
  const duplicate = names.find((name, index) => names.indexOf(name) !== index);
  if (duplicate !== undefined) throw new CotalError(ErrorCode.Internal, `two settings read ${duplicate}`);

  return {
    prefix,
    settings,
    read: ({ options = {}, env }) => {
      const problems: Problem[] = [];
      const warnings: string[] = [];
      const values: Record<string, unknown> = {};
      for (const [key, spec] of Object.entries(settings)) {
        const variable = spec.env;
        const raw = rawValue(spec, Reflect.get(options, key), env[variable]);
        const parsed = spec.schema.safeParse(raw);
        if (!parsed.success) {
          const wrong = raw === undefined ? "is required" : expectation(parsed.error);
          problems.push({ variable, wrong, example: spec.example });
          continue;
        }
        values[key] = parsed.data;
        if (spec.secretFile === true && typeof parsed.data === "string") {
          const secret = inspectSecret(parsed.data);
          if (!secret.ok) {
            problems.push({ variable, wrong: `the file ${secret.why}`, example: spec.example });
          } else if (secret.warning !== undefined) {
            warnings.push(`the file in ${variable} ${secret.warning}`);
          }
        }
      }
      if (problems.length > 0) throw configError(problems);
      for (const name of Object.keys(env)) {
        if (name.startsWith(prefix) && !names.some((known) => known === name)) {
          warnings.push(`${name} is set, but there is no such setting; docs/reference/settings.md lists them`);
        }
      }
      // Every key of S has just been filled from its own schema.
      return { values: values as SettingValues<S>, warnings };
    },
  };
}

type Problem = { readonly variable: string; readonly wrong: string; readonly example: string };

function rawValue(spec: Setting<unknown>, option: unknown, variable: string | undefined): unknown {
  if (option !== undefined) return option;
  if (variable !== undefined && variable !== "") return variable;
  return spec.default;
}

function expectation(error: z.ZodError): string {
  return error.issues
    .map(({ path, message }) => (path.length === 0 ? message : `${path.join(".")}: ${message}`))
    .join("; ");
}

function configError(problems: readonly Problem[]): CotalError {
  const lines = problems.map(
    (problem) => `${problem.variable}: ${problem.wrong} (for example ${problem.variable}=${problem.example})`,
  );
  const count = problems.length === 1 ? "1 problem" : `${problems.length} problems`;
  return new CotalError(ErrorCode.BadRequest, `the configuration has ${count}: ${lines.join("; ")}`, {
    outcome: Outcome.NotExecuted,
    next: "correct these variables and restart; see docs/reference/settings.md",
    details: problems.map((problem) => ({ kind: CONFIG_PROBLEM, ...problem })),
  });
}

/** One row of `docs/reference/settings.md`. */
export type ConfigRow = {
  readonly name: string;
  /** The default as text, `required` or `unset`. */
  readonly default: string;
  readonly meaning: string;
  readonly example: string;
};

/** Lists settings in definition order. */
export function describeConfig(config: Pick<Config<unknown>, "settings">): readonly ConfigRow[] {
  return Object.values(config.settings).map((spec) => ({
    name: spec.env,
    default: defaultText(spec),
    meaning: spec.secretFile === true ? `${spec.doc} Give the path of a file that contains the secret.` : spec.doc,
    example: spec.example,
  }));
}

function defaultText(spec: Setting<unknown>): string {
  if (spec.default === undefined) return spec.schema.safeParse(undefined).success ? "unset" : "required";
  if (Array.isArray(spec.default)) return spec.default.join(",");
  return typeof spec.default === "string" ? spec.default : JSON.stringify(spec.default);
}
