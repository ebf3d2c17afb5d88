/**
 * Packs a workflow and the files that it imports into one source, so that a host never reads files. The main file comes
 * first, unchanged. Each imported file follows in comments:
 *
 *     //# imported ["lib/steps.ts","lib/steps.js"]
 *     //|export const retries = 3;
 *
 * The list holds the file's path, and then the other paths that imports use for it. Paths are relative to the main
 * file's directory. The main file's own path is empty.
 */
import { posix } from "node:path";
import { z } from "zod";
import { parseJson } from "../../../core/contract/json.ts";
import type { SourceFile } from "../diagnostics.ts";
import { LIMITS } from "../limits.ts";

export type BundledFile = SourceFile & { readonly aliases: readonly string[] };

const HEADER = "\n//# imported ";
const Paths = z.tuple([z.string()], z.string());

/** Where Cotal's own files appear in a bundle, so that they cannot be confused with the user's. */
export const BUILT_IN_FOLDER = "node_modules/cotal/";

export const isBuiltInFile = (path: string): boolean => path.startsWith(BUILT_IN_FOLDER);
export const isRelative = (specifier: string): boolean => /^\.\.?(?:\/|$)/.test(specifier);
export const importedPath = (importer: string, specifier: string): string =>
  posix.join(posix.dirname(importer), specifier);

export function pack(main: string, files: readonly BundledFile[]): string {
  const sections = files.map(({ file, aliases, source }) => {
    // JSON leaves two characters unescaped that end a comment.
    const paths = JSON.stringify([file, ...aliases]).replace(
      /[\u2028\u2029]/g,
      (c) => `\\u${c.charCodeAt(0).toString(16)}`,
    );
    return `${HEADER}${paths}\n//|${source.replace(/\r\n|[\n\r\u2028\u2029]/g, "$&//|")}`;
  });
  return main + sections.join("");
}

export const mainSource = (bundle: string): string => bundle.split(HEADER, 1)[0] ?? "";

/** Returns the imported files, as `pack` was given them. */
export function filesOf(bundle: string): BundledFile[] {
  const sections = bundle.split(HEADER).slice(1);
  return sections.flatMap((section) => {
    const [header = ""] = section.split("\n", 1);
    const paths = Paths.safeParse(parseJson(header)).data;
    if (paths === undefined) return [];
    const [file, ...aliases] = paths;
    return { file, aliases, source: section.slice(header.length + 1).replace(/^\/\/\|/gm, "") };
  });
}

/** Returns the imported files by each of their paths. */
export function unpack(bundle: string): Map<string, SourceFile> {
  const files = new Map<string, SourceFile>();
  for (const { file, aliases, source } of filesOf(bundle)) {
    const imported = { file, source };
    for (const path of [file, ...aliases]) files.set(path, imported);
  }
  return files;
}

/**
 * Says why a bundle is too large, if it is. Built-in files do not count against the user's limit. They may be those of
 * any release, so only their paths identify them, and `bundleBytes` bounds what can be stored under such a path.
 */
export function sizeProblem(bundle: string): string | undefined {
  const total = Buffer.byteLength(bundle);
  if (total <= LIMITS.sourceBytes) return undefined;
  const imported = filesOf(bundle).filter(({ file }) => !isBuiltInFile(file));
  const ownText = [mainSource(bundle), ...imported.map(({ source }) => source)].join("");
  if (Buffer.byteLength(ownText) > LIMITS.sourceBytes)
    return `the source, with any files of yours that it imports, is larger than ${LIMITS.sourceBytes / 1024} KiB`;
  if (total <= LIMITS.bundleBytes) return undefined;
  return `the source, with Cotal's built-in files, is larger than ${LIMITS.bundleBytes / 1024} KiB`;
}
