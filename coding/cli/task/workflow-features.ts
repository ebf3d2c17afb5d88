/**
 * Finds the features of `cotal do` that a project's own workflow lacks, so that no option is ignored silently.
 *
 * A `do.js` that does not import the built-in workflow declares which version of the input it handles:
 *
 *     export const doVersion = 4;
 *
 * Without that line it has version 1. To add a feature that needs something of the workflow, list it with the next version.
 */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { mainSource } from "../../../shared/workflows/language/syntax/bundle.ts";
import { parseProgram } from "../../../shared/workflows/language/syntax/parse.ts";

export type Feature = {
  /** The first `doVersion` that has it. */
  readonly since: number;
  /** Completes "it lacks". */
  readonly name: string;
  /** Completes "it cannot". */
  readonly action: string;
};

export const FEATURES = {
  continue: { since: 2, name: "--continue", action: "continue a task" },
  attempts: { since: 2, name: "--attempts", action: "make several attempts" },
  attach: { since: 2, name: "--attach", action: "attach files" },
  follow: { since: 2, name: "--follow", action: "follow a pull request" },
  plan: { since: 2, name: "--plan", action: "run the tasks of a plan" },
  quickChecks: { since: 3, name: "quick checks", action: "run the quick checks of cotal.yaml" },
  repository: { since: 3, name: "--repository", action: "choose one of several repositories" },
  fix: { since: 3, name: "cotal review --fix", action: "fix what a review found" },
  oldFailures: { since: 4, name: "--allow-old-failures", action: "allow old failures" },
} as const satisfies Record<string, Feature>;

const VERSION_EXPORT = "doVersion";
const HOW_TO_UPDATE = "move it away, run cotal init, and put your edits in the new file's options";

/** `bundle` is a valid program that does not import the built-in workflow. */
export function missingFeatures(bundle: string): Feature[] {
  const features: readonly Feature[] = Object.values(FEATURES);
  const version = declaredVersion(mainSource(bundle)) ?? 1;
  return features.filter(({ since }) => since > version);
}

export function describeMissing(file: string, missing: readonly Feature[]): string {
  const lacking = [...missing.map(({ name }) => name), "later fixes"];
  const list = new Intl.ListFormat("en-GB").format(lacking);
  return `${file} replaces the built-in workflow, so it lacks ${list}. To get them, ${HOW_TO_UPDATE}.`;
}

export function requireFeature(
  { file, missing }: { readonly file: string | undefined; readonly missing: readonly Feature[] },
  feature: Feature,
): void {
  if (!missing.includes(feature)) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `${file} cannot ${feature.action}: that needs ${VERSION_EXPORT} ${feature.since} of the workflow`,
    `if it handles that, declare export const ${VERSION_EXPORT} = ${feature.since}; otherwise ${HOW_TO_UPDATE}`,
  );
}

export function declaredVersion(source: string): number | undefined {
  const exported = (parseProgram(source, [])?.body ?? []).flatMap((node) =>
    node.type === "ExportNamedDeclaration" && node.declaration?.type === "VariableDeclaration"
      ? node.declaration.declarations
      : [],
  );
  const declaration = exported.find(({ id }) => id.type === "Identifier" && id.name === VERSION_EXPORT);
  if (declaration === undefined) return undefined;
  const value = declaration.init?.type === "Literal" ? declaration.init.value : undefined;
  if (typeof value === "number" && Number.isInteger(value)) return value;
  const next = `write it like: export const ${VERSION_EXPORT} = 3;`;
  throw notExecuted(ErrorCode.FailedPrecondition, `${VERSION_EXPORT} in do.js is not a whole number`, next);
}
