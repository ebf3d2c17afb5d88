/** Copies the checkout without `coding` and its tests, and with registrations that register nothing. */
import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { REGISTRATIONS } from "../check/layers.ts";
import { gitTree } from "../check/tree.ts";
import { withoutApplication } from "./registrations.ts";

const OF_CODING = /^(?:test\/)?coding\//;

/** They compare the product with a page of the manual or with the previous release, which also have coding tasks. */
const TESTS_OF_WHOLE_PRODUCT = [
  "test/docs/unit/troubleshooting.test.ts",
  "test/docs/unit/workflow-steps.test.ts",
  "test/upgrade/unit/digests.test.ts",
];

export function copyCore(root: string, copy: string): void {
  const tree = gitTree(root);
  for (const file of tree.files.filter((each) => !OF_CODING.test(each) && !TESTS_OF_WHOLE_PRODUCT.includes(each)))
    cpSync(join(root, file), join(copy, file), { verbatimSymlinks: true });
  for (const file of REGISTRATIONS) writeFileSync(join(copy, file), withoutApplication(file, tree.read(file)));
  symlinkSync(join(root, "node_modules"), join(copy, "node_modules"));
}
