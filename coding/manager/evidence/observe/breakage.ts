/**
 * Chooses how to break a file.
 *
 * Invariants
 * 1. Where the language allows it, the file gains one valid statement that fails when it runs. Its error has a number
 *    that the statement computes, so a tool that merely quotes the file never prints that number.
 * 2. That statement has a harmless form, which differs only in an operator. A tool that rejects the first without
 *    running it also rejects the second.
 * 3. Other files become invalid: compiled code other than tests, types, data, and languages that are not listed here.
 */
import { isTypeTest, kindOf, languageOf } from "./file-kinds.ts";

/** The arguments of `scripts/break-files.sh`. `before` is a pattern for awk. */
export type Edit = { readonly how: "add" | "add-to-class" | "replace"; readonly text: string; readonly before: string };

/** Without `harmless`, the file is invalid, and is compared with the unbroken one. */
export type Breakage = { readonly broken: Edit; readonly harmless?: Edit };

export type BreakageOptions = {
  /** Tells the breakages of one run apart. */
  readonly index: number;
  /** Whether to break only the file's tests. */
  readonly isTest: boolean;
  /** The style of the project's JavaScript. */
  readonly usesSemicolons: boolean;
};

/** Arbitrary numbers, whose product other output is unlikely to have. Linters accept four digits without separators. */
const SMALL = 8596;
const FIRST_LARGE = 8599;

/** The first line that is not empty or a comment. */
const FIRST_STATEMENT = "^[^#]";
/** Lines after which a script may not continue. */
const PYTHON_MAIN = "^(if __name__|sys[.]exit|unittest[.]main)";
const JAVASCRIPT_EXIT = "^process[.]exit";
const PHP_END = "^([?]>|exit)";

/** Returns the number that the error of a breakage will probably have. */
export const markerOf = (index: number): string => String(SMALL * (FIRST_LARGE + index));

/** Without `before`, the text goes to the end. */
const add = (text: string, before = ""): Edit => ({ how: "add", text, before });

/** `edit` returns the statement with the given operator. */
function failsWhenRun(failing: string, harmless: string, edit: (operator: string) => Edit): Breakage {
  return { broken: edit(failing), harmless: edit(harmless) };
}

/** The statements avoid strings, about whose quotes linters disagree. */
export function breakageOf(path: string, { index, isTest, usesSemicolons }: BreakageOptions): Breakage {
  const marker = markerOf(index);
  const invalid: Breakage = { broken: { how: "replace", text: `)( broken_by_cotal_${marker}`, before: "" } };
  if (kindOf(path) === "types" || isTypeTest(path)) return invalid;

  const numbers = (operator: string): string => `${SMALL} ${operator} ${FIRST_LARGE + index}`;
  const product = numbers("*");
  switch (languageOf(path)) {
    case "javascript":
      return failsWhenRun("*", "/", (operator) =>
        // A count between -1 and 0 is taken for 0.
        add(`String(1).repeat(-${numbers(operator)})${usesSemicolons ? ";" : ""}`, JAVASCRIPT_EXIT),
      );
    case "python":
      return failsWhenRun("*", "//", (operator) => add(`\n[0].index(${numbers(operator)})`, PYTHON_MAIN));
    case "ruby":
      return failsWhenRun("*", "/", (operator) => add(`[0].fetch(${numbers(operator)})`, FIRST_STATEMENT));
    case "perl":
      return failsWhenRun("<", ">", (operator) => add(`die ${product} if ${numbers(operator)};`, FIRST_STATEMENT));
    case "php":
      return failsWhenRun("<", ">", (operator) =>
        add(`if (${numbers(operator)}) {\n    throw new \\Exception((string) (${product}));\n}`, PHP_END),
      );
    case "shell":
      return failsWhenRun("-lt", "-gt", (operator) =>
        add(`test ${numbers(operator)} && echo $((${product})) >&2 && exit 1`, FIRST_STATEMENT),
      );
    case "c":
      if (!isTest) return { broken: add(`#error broken_by_cotal_${marker}`) };
      return failsWhenRun("<", ">", (operator) =>
        add(
          `__attribute__((constructor)) static void broken_${marker}(void) { if (${numbers(operator)}) __builtin_trap(); }`,
        ),
      );
    case "go":
      if (!isTest) return { broken: add(`var _ = brokenByCotal${marker}`) };
      return failsWhenRun("<", ">", (operator) =>
        add(`func init() {\n\tif ${numbers(operator)} {\n\t\tpanic(${product})\n\t}\n}`),
      );
    case "rust":
      if (!isTest) return { broken: add(`compile_error!("broken by Cotal ${marker}");`) };
      return failsWhenRun("*", "/", (operator) =>
        add(`#[test]\nfn broken_by_cotal() {\n    assert_eq!(${numbers(operator)}, 0);\n}`),
      );
    case "jvm":
      if (!isTest || !path.endsWith(".java")) return invalid;
      return failsWhenRun("<", ">", (operator) => ({
        how: "add-to-class",
        text: `static { if (${numbers(operator)}) throw new IllegalStateException(String.valueOf(${product})); }`,
        before: "",
      }));
    default:
      return invalid;
  }
}
