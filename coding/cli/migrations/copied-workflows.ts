/**
 * Recognises the `do.js` that `cotal init` wrote in earlier releases. It was a copy of the whole workflow, so it would
 * keep every later fix from its project.
 */
import { digestHex, digestOf } from "../../../shared/core/contract/canonical.ts";
import { parseProgram } from "../../../shared/workflows/language/syntax/parse.ts";

/** The releases by the `fingerprintOf` their copy. Later ones write a file that imports the built-in workflow. */
const RELEASES: ReadonlyMap<string, string> = new Map([
  ["7ea2918a4cb08b9c5d37151b772d945295f32f74b8291c745b1c3f0bbfaf035e", "0.3.0"],
  ["81124e1b181c2c62d778569f77c9a319e8eff7a83dbed8829c8a30b22536fc18", "0.4.0"],
]);

/** The fields of a syntax tree that only describe how the program is laid out. */
const LAYOUT_FIELDS = new Set(["start", "end", "loc", "raw"]);

/** Returns the version of Cotal that wrote this program, if it has not been edited since. */
export function releaseOfCopy(source: string): string | undefined {
  const fingerprint = fingerprintOf(source);
  return fingerprint === undefined ? undefined : RELEASES.get(fingerprint);
}

/** Hashes the syntax tree, because line endings, comments and a project's formatter change the text but not the program. */
function fingerprintOf(source: string): string | undefined {
  const tree = parseProgram(source, []);
  if (tree === undefined) return undefined;
  const withoutLayout = (field: string, value: unknown): unknown => {
    if (LAYOUT_FIELDS.has(field)) return undefined;
    // The language has no bigints, but that is reported only later.
    return typeof value === "bigint" ? `${value}n` : value;
  };
  return digestHex(digestOf(JSON.stringify(tree, withoutLayout)));
}
