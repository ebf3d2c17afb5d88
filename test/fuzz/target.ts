/** A parser under test. It may throw a `CotalError`, or the error named by `refusal`, and nothing else. */
export type Target = {
  /** Valid inputs. An object stands for its JSON. */
  readonly seeds: readonly (string | object)[];
  /** Inputs that once caused a fault. They are tried before the random ones. */
  readonly regressions?: readonly string[];
  /** Must not throw or return a falsy value for a seed. `file` holds the same input. */
  readonly parse: (input: { readonly bytes: Buffer; readonly text: string; readonly file: string }) => unknown;
  /** `"returned"` is for a parser that must never throw. */
  readonly refusal?: "returned" | (abstract new (...args: never[]) => Error);
};

export type Targets = Readonly<Record<string, Target>>;
