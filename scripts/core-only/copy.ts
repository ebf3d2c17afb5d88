/** Copies the checkout without `coding`, its tests and its registrations. */
import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { REGISTRATIONS } from "../check/layers.ts";
import { importsOf, parseSource, resolveImport } from "../check/source.ts";
import { type Tree, gitTree } from "../check/tree.ts";
import { EMPTY_REGISTRATIONS } from "./registrations.ts";

export function copyCore(root: string, copy: string): void {
  const tree = gitTree(root);
  const removed = codingFiles(tree);
  for (const file of tree.files.filter((each) => !removed.has(each)))
    cpSync(join(root, file), join(copy, file), { verbatimSymlinks: true });
  for (const file of REGISTRATIONS) writeFileSync(join(copy, file), EMPTY_REGISTRATIONS[file] ?? "");
  symlinkSync(join(root, "node_modules"), join(copy, "node_modules"));
}

/** A test or helper of another feature counts too if it imports one of these, even indirectly. */
function codingFiles(tree: Tree): ReadonlySet<string> {
  const importers = new Map<string, string[]>();
  for (const file of tree.files.filter((each) => /^test\/.*\.ts$/.test(each))) {
    for (const { specifier = "" } of importsOf(parseSource(file, tree.read(file)))) {
      const target = resolveImport(file, specifier);
      if (target !== undefined) importers.set(target, [...(importers.get(target) ?? []), file]);
    }
  }
  const found = new Set(tree.files.filter((file) => /^(?:test\/)?coding\//.test(file)));
  // A set's iterator also visits what is added to it meanwhile.
  for (const file of found) for (const importer of importers.get(file) ?? []) found.add(importer);
  return found;
}
