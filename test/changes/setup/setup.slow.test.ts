/** The inferred setup with npm and Debian's Python. `setup.long.test.ts` has the other tools. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { PROJECTS } from "../../support/changes/projects.ts";
import { git } from "../../support/changes/repository.ts";
import { SANDBOXES, type Sample, expectOwnCodeTested, openProject } from "../support/setup.ts";

const python = PROJECTS["editable Python"];

/** Takes the package `ms` from an archive in the repository, because this suite reaches no other host. */
function withoutRegistry(sample: Sample, directory: string): Sample {
  const manifest = join(directory, "package.json");
  const archive = `mkdir package; echo '{"name": "ms", "version": "1.0.0"}' > package/package.json
    echo 'module.exports = (ms) => ms / 1000 + "s"' > package/index.js; tar -czf ${directory}/ms.tgz package; rm -r package`;
  return {
    ...sample,
    files: { ...sample.files, [manifest]: String(sample.files[manifest]).replace("2.1.3", "file:ms.tgz") },
    install: `${archive}; ${sample.install}`,
  };
}

test("npm workspaces are tested with the worktree's packages, built from its source", () =>
  expectOwnCodeTested({
    ...withoutRegistry(PROJECTS["npm workspaces"], "packages/app"),
    steps: /^Copied node_modules from your checkout$/,
  }));

test("a second task copies what the first installed, and neither changes Git's settings", async () => {
  const manifest = JSON.parse(String(PROJECTS.npm.files["package.json"]));
  manifest.scripts.prepare = "git config core.hooksPath hooks";
  const files = { ...PROJECTS.npm.files, "package.json": JSON.stringify(manifest) };
  const install = "npm install --package-lock-only --ignore-scripts --prefer-offline --no-audit";
  const { repository, createWorktree } = await openProject(withoutRegistry({ ...PROJECTS.npm, files, install }, "."));
  for (const isSandboxed of SANDBOXES) {
    for (const [name, steps] of Object.entries({
      first: "Ran npm ci",
      second: "Copied node_modules from an earlier task",
    })) {
      const worktree = await createWorktree(`${name}-${isSandboxed}`, isSandboxed);
      expect(await worktree.check(PROJECTS.npm.fix)).toMatchObject({ status: "passed", steps });
    }
  }
  expect(git(repository, "config", "--local", "--list")).not.toContain("hookspath");
  expect(existsSync(join(repository, "node_modules"))).toBe(false);
});

test("a virtual environment in the checkout is copied, and imports the worktree's code", () =>
  expectOwnCodeTested({ ...python, steps: /Copied .venv/ }));

/** An active environment outside the checkout. */
const elsewhere = {
  ...python,
  install: python.install.replaceAll(".venv", "../home/env"),
  shell: { HOME: "ROOT/home", VIRTUAL_ENV: "ROOT/home/env", PATH: "ROOT/home/env/bin" },
  isGiven: true,
};

test("an environment elsewhere is extended, so that its scripts import the worktree's code", () =>
  expectOwnCodeTested({ ...elsewhere, check: "pytest", steps: /Created a virtual environment/ }));

test("tests that import the checkout after a declared setup do not pass", async () => {
  const files = { ...python.files, ...python.fix };
  const { createWorktree } = await openProject({ ...elsewhere, files, check: "python -m pytest", setup: "true" });
  expect(await (await createWorktree("work")).check(python.breaking)).toMatchObject({
    status: "unconfirmed",
    reason: expect.stringMatching(/^Python imports sample from .*repository/),
  });
});

test("an optional extension module is built from the change, and one that does not compile is not confirmed", async () => {
  const source = (value: number) => `#include <Python.h>
    static PyModuleDef m = { PyModuleDef_HEAD_INIT, "fast" };
    PyMODINIT_FUNC PyInit_fast(void) { PyObject *o = PyModule_Create(&m); PyModule_AddIntConstant(o, "N", ${value}); return o; }`;
  const files = {
    ...python.files,
    ...python.fix,
    ".gitignore": `${String(python.files[".gitignore"])}*.so\n`,
    "setup.py":
      'from setuptools import *\nsetup(ext_modules=[Extension("sample.fast", ["src/sample/fast.c"], optional=True)])\n',
    "src/sample/fast.c": source(1),
    "tests/test_fast.py": 'import pytest\n\n\ndef test_fast():\n    assert pytest.importorskip("sample.fast").N == 1\n',
  };
  const install = elsewhere.install.replace("--editable ", "");
  const { createWorktree } = await openProject({ ...elsewhere, files, install, check: "python -m pytest" });
  const { check } = await createWorktree("work");
  expect(await check({ "src/sample/fast.c": source(2) })).toMatchObject({ status: "failed" });
  expect(await check({ "src/sample/fast.c": `${source(1)}\n` })).toMatchObject({ status: "passed" });
  expect(await check({ "src/sample/fast.c": "not C" })).toMatchObject({ status: "unconfirmed" });
});
