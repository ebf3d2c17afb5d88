import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import {
  declaredSourceDirectories,
  hasExtensionModules,
  lockedPackages,
  projectName,
} from "../../../../coding/setup/python-manifests.ts";
import { type Files, writeFiles } from "../../../support/changes/repository.ts";

function directoryWith(files: Files): string {
  const root = mkdtempSync(join(tmpdir(), "cotal-manifests-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  writeFiles(root, files);
  return root;
}

test.each<[Files, string[]]>([
  [{ "pyproject.toml": '[tool.setuptools.packages.find]\nwhere = [\n  "one",\n  "two",\n]' }, ["one", "two"]],
  [{ "pyproject.toml": '[tool.setuptools]\npackages = ["a"]\npackage-dir = { "" = "code" }' }, ["code"]],
  [{ "pyproject.toml": '[tool.poetry]\npackages = [{ include = "a", from = "code" }]' }, ["code"]],
  [{ "pyproject.toml": '# where = "code"' }, []],
  [{ "pyproject.toml": "not TOML", "setup.cfg": "[options]\npackage_dir =\n    =code" }, ["code"]],
])("the source directories of %j are %j", (files, directories) => {
  expect(declaredSourceDirectories(directoryWith(files), ".")).toEqual(directories);
});

test("a project's name is not its author's", () => {
  const root = directoryWith({ "pyproject.toml": '[project]\nauthors = [{ name = "Ann" }]\nname = "sample"' });
  expect(projectName(root, ".")).toBe("sample");
});

test("a build backend shows that a project has extension modules, but a comment does not", () => {
  const root = directoryWith({
    "rust/pyproject.toml": '[build-system]\nrequires = ["maturin"]',
    "plain/pyproject.toml": "# We no longer use maturin.",
  });
  expect(["rust", "plain"].map((project) => hasExtensionModules(root, project))).toEqual([true, false]);
});

test("a lockfile lists its packages", () => {
  const root = directoryWith({ "uv.lock": "[[package]]\nname='pytest'\nversion='8.0.0'" });
  expect(lockedPackages(root, "uv.lock")).toEqual([{ name: "pytest", version: "8.0.0" }]);
});
