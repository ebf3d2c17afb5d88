import { mkdtempSync, realpathSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { stableNodePath } from "../../../shared/core/node-program.ts";
import { writeFiles } from "../../support/changes/repository.ts";

test.each([
  ["Homebrew", "Cellar/node@22/22.1.0", "Cellar/node@22/22.2.0", "opt/node@22"],
  ["Snap", "snap/node/9485", "snap/node/9501", "snap/node/current"],
])("the path of %s's Node has no version, unless that would be another Node", (_, older, newer, link) => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "cotal-node-")));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const nodeIn = (directory: string): string => join(root, directory, "bin/node");
  writeFiles(root, { [`${older}/bin/node`]: "", [`${newer}/bin/node`]: "", "opt/other": "" });
  expect(stableNodePath(nodeIn(newer))).toBe(nodeIn(newer));
  symlinkSync(join(root, newer), join(root, link));
  expect(stableNodePath(nodeIn(newer))).toBe(nodeIn(link));
  expect(stableNodePath(nodeIn(older))).toBe(nodeIn(older));
  rmSync(join(root, older), { recursive: true });
  expect(stableNodePath(nodeIn(older))).toBe(nodeIn(link));
});
