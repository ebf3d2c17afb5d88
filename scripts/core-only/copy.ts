/** Copies the checkout without `coding` and its tests, and with registrations that register nothing. */
import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { REGISTRATIONS } from "../check/layers.ts";
import { gitTree } from "../check/tree.ts";
import { withoutApplication } from "./registrations.ts";

const OF_CODING = /^(?:test\/)?coding\//;

/** They compare a page of the manual with the product, and those pages also describe coding tasks. */
const TESTS_OF_SHARED_PAGES = ["test/docs/unit/troubleshooting.test.ts", "test/docs/unit/workflow-steps.test.ts"];

export function copyCore(root: string, copy: string): void {
  const tree = gitTree(root);
  for (const file of tree.files.filter((each) => !OF_CODING.test(each) && !TESTS_OF_SHARED_PAGES.includes(each)))
    cpSync(join(root, file), join(copy, file), { verbatimSymlinks: true });
  for (const file of REGISTRATIONS) writeFileSync(join(copy, file), withoutApplication(file, tree.read(file)));
  symlinkSync(join(root, "node_modules"), join(copy, "node_modules"));
}
