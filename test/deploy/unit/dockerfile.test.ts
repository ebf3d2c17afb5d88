/** Each stage of the image has the files that it needs. Most runs of the tests have no Docker to find that out. */
import { globSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { BUILT_IN_WORKFLOW } from "../../../shared/application/contract.ts";

const ROOT = join(import.meta.dirname, "../../..");
const read = (file: string): string => readFileSync(join(ROOT, file), "utf8");
const isIn = (folders: readonly string[], file: string) =>
  folders.some((folder) => `${file}/`.startsWith(`${folder}/`));

function copiedBy(stage: string): string[] {
  const stages = read("Dockerfile").split(/^FROM /m);
  const text = stages.find((each) => each.split("\n")[0].endsWith(` AS ${stage}`));
  const context = [...read(".dockerignore").matchAll(/^!(.+)/gm)].map(([, path]) => path);
  return [...text.matchAll(/^COPY ([\w/]+) /gm)].map(([, source]) => source).filter((source) => isIn(context, source));
}

/** The files that a bundle of the entry has. Imports of types are not in it. */
function importedFrom(entry: string): string[] {
  const files = new Set([entry]);
  for (const file of files) {
    const source = read(file).replaceAll(/^(?:import|export) type [^;]+;/gm, "");
    for (const [, path] of source.matchAll(/(?:from |import\()"(\.[^"]+\.tsx?)"/g))
      files.add(join(dirname(file), path));
  }
  return [...files];
}

test("the stage that builds the console has everything that the console imports", () => {
  const [copied, files] = [copiedBy("web"), importedFrom("console/web/main.tsx")];
  expect(files).toContain("console/web/shell.tsx");
  expect(files.filter((file) => !isIn(copied, file))).toEqual([]);
});

test("the image has the files that its programs read", () => {
  const sources = globSync("{cli,coding,launcher,services,shared}/**/*.ts", { cwd: ROOT }).map(read);
  const files = sources.flatMap((text) => [...text.matchAll(/shippedFile\("(.+?)"\)/g)].map(([, file]) => file));
  const copied = copiedBy("app");
  expect(files).toContain("examples/demo/cotal.yaml");
  // The source does not name these in a call of `shippedFile`.
  if (BUILT_IN_WORKFLOW !== undefined)
    files.push(BUILT_IN_WORKFLOW.template, BUILT_IN_WORKFLOW.entry, ...BUILT_IN_WORKFLOW.importedFiles);
  expect(files.filter((file) => !isIn(copied, file))).toEqual([]);
});
