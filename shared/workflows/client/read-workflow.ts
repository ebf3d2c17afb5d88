/** Reads a workflow and the files that it imports into one source. */
import { realpathSync, statSync } from "node:fs";
import { basename, dirname, relative, resolve, sep } from "node:path";
import { readTextFile } from "../../core/text-file.ts";
import { BUILT_IN_WORKFLOW } from "../../application/contract.ts";
import { LIMITS } from "../language/limits.ts";
import { importedPath, pack, unpack } from "../language/syntax/bundle.ts";
import { importsOf } from "../language/syntax/modules.ts";
import { builtInFiles, redirectBuiltInImports, storedImportOf } from "./built-in.ts";

/** Other files are never read, so that a mistaken import cannot store a file such as `.env` with a run. */
const IMPORTABLE = /\.(?:m?[jt]s|json)$/;
const SUFFIXES = [".ts", ".js", ".mts", ".mjs", "/index.ts", "/index.js"];

type File = { readonly file: string; readonly aliases: string[]; readonly source: string };

/** As in TypeScript, the extension may be missing, and `.js` may stand for `.ts`. */
function findFile(path: string): string | undefined {
  const candidates = [path, path.replace(/js$/, "ts"), ...SUFFIXES.map((suffix) => path + suffix)];
  return candidates.find((candidate) => IMPORTABLE.test(candidate) && isFile(candidate));
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile();
  } catch {
    // The compiler reports the import, with its position.
    return false;
  }
}

/**
 * Returns the `source` and `name` for `Runs.start`, `setSchedule`, `migrate` or `fork`. The source includes the files
 * that the workflow imports by relative paths or from "cotal/workflows/do", so later changes to them do not affect a
 * run. An import that cannot be found is reported when the source is used.
 * @example
 * const { runId } = await runsOf(session).start({ ...readWorkflow("review.js"), input: { task: "Add a test" } });
 */
export function readWorkflow(path: string): { readonly source: string; readonly name: string } {
  const text = readTextFile(path);
  const name = basename(path);
  // A pipe has no directory, and the stored source of a run already includes its imports.
  if (!isFile(path) || unpack(text).size > 0) return { source: text, name };
  const main = redirectBuiltInImports(BUILT_IN_WORKFLOW, text);
  const mainPath = realpathSync(path);
  const files = new Map<string, File>([[mainPath, { file: "", aliases: [], source: main }]]);
  const importersOfBuiltIn: string[] = [];
  let size = main.length;
  for (const [importer, { file, source }] of files) {
    for (const specifier of file.endsWith(".json") ? [] : importsOf(source)) {
      if (BUILT_IN_WORKFLOW !== undefined && specifier === storedImportOf(BUILT_IN_WORKFLOW)) {
        importersOfBuiltIn.push(file);
        continue;
      }
      // Past the limit, the compiler refuses the source.
      const found = size > LIMITS.sourceBytes ? undefined : findFile(resolve(dirname(importer), specifier));
      if (found === undefined) continue;
      const real = realpathSync(found);
      let imported = files.get(real);
      if (imported === undefined) {
        imported = {
          file: relative(dirname(mainPath), real).replaceAll(sep, "/"),
          aliases: [],
          source: redirectBuiltInImports(BUILT_IN_WORKFLOW, readTextFile(real)),
        };
        files.set(real, imported);
        size += imported.source.length;
      }
      const alias = importedPath(file, specifier);
      if (alias !== imported.file && !imported.aliases.includes(alias)) imported.aliases.push(alias);
    }
  }
  // The main file needs an entry only if something imports it.
  const sections = [...files.values()].flatMap((each) =>
    each.file !== "" ? [each] : each.aliases.length > 0 ? [{ ...each, source: "" }] : [],
  );
  const builtIn =
    BUILT_IN_WORKFLOW !== undefined && importersOfBuiltIn.length > 0
      ? builtInFiles(BUILT_IN_WORKFLOW, importersOfBuiltIn)
      : [];
  return { source: pack(main, [...sections, ...builtIn]), name };
}
