/** Which space a checkout from `git worktree add` uses, with real repositories. */
import { cpSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { assignProjects, projectOf, spaceOfDirectory } from "../../../shared/local/project-spaces.ts";
import { worktreeFolder } from "../../../shared/agents/programs/worktree-folder.ts";
import { commitFiles, createRepository, git, writeFiles } from "../../support/changes/repository.ts";

function machine() {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "cotal-checkouts-")));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const at = (path: string): string => join(root, path);
  const state = at("state");
  createRepository(at("app"), { "src/a.txt": "" });
  return {
    at,
    add: (repository: string, path: string) => git(at(repository), "worktree", "add", "--quiet", "--detach", at(path)),
    /** Returns the project of the space that `cotal up` starts there. */
    up: (path: string) => projectOf(state, assignProjects(state, at(path), undefined))?.directory,
    /** Returns the project of the space that other commands use there. */
    projectAt: (path: string) => spaceOfDirectory(state, at(path))?.record.directory,
  };
}

test.for(["second", "app/.worktrees/second"])("%s uses the main checkout's space until it starts its own", (path) => {
  const { at, add, up, projectAt } = machine();
  add("app", path);
  add("app", "third");
  expect(projectAt(path)).toBeUndefined();
  expect([up("app"), projectAt(`${path}/src`)]).toEqual([at("app"), at("app")]);
  expect([up(`${path}/src`), projectAt(path), projectAt("third")]).toEqual([at(path), at(path), at("app")]);
});

test("a second checkout that starts first does not give the main checkout a space", () => {
  const { at, add, up, projectAt } = machine();
  add("app", "second");
  expect([up("second"), projectAt("app"), up("app")]).toEqual([at("second"), undefined, at("app")]);
});

test("a project inside the repository is matched by its path", () => {
  const { at, add, up, projectAt } = machine();
  add("app", "second");
  writeFiles(at("app"), { "src/cotal.yaml": "" });
  writeFiles(at("second"), { "new/cotal.yaml": "" });
  expect([up("app"), up("app/src")]).toEqual([at("app"), at("app/src")]);
  expect(["second", "second/src", "second/new"].map(projectAt)).toEqual([at("app"), at("app/src"), undefined]);
});

test("the worktree of a task that started in a second checkout belongs to that checkout's space", () => {
  const { at, add, up, projectAt } = machine();
  add("app", "second");
  const folder = worktreeFolder("/worktrees", at("second")).slice(1);
  add("second", `${folder}/work`);
  writeFiles(at(folder), { ".checkout": at("second") });
  expect([up("app"), up("second"), projectAt(`${folder}/work/src`)]).toEqual([at("app"), at("second"), at("second")]);
});

test.for(["bare.git", "holder/.git"])("a checkout of the bare repository %s uses its only space", (bare) => {
  const { at, add, up, projectAt } = machine();
  git(at("."), "clone", "--quiet", "--bare", at("app"), at(bare));
  for (const path of ["one", "two", "three"]) add(bare, path);
  expect([up("app"), up("one"), projectAt("three")]).toEqual([at("app"), at("one"), at("one")]);
  expect([up("two"), projectAt("three")]).toEqual([at("two"), undefined]);
  git(at(bare), "worktree", "remove", at("one"));
  expect(projectAt("three")).toBe(at("two"));
});

test("a submodule is a project of its own, whose second checkout uses its space", () => {
  const { at, add, up, projectAt } = machine();
  createRepository(at("library"));
  git(at("app"), "-c", "protocol.file.allow=always", "submodule", "--quiet", "add", at("library"), "lib");
  commitFiles(at("app"), { "b.txt": "" });
  add("app/lib", "second");
  expect([up("app"), projectAt("app/lib"), projectAt("second")]).toEqual([at("app"), undefined, undefined]);
  expect([up("app/lib"), projectAt("second")]).toEqual([at("app/lib"), at("app/lib")]);
});

test("a copy of a checkout, and a checkout whose main checkout is gone, do not use the repository's space", () => {
  const { at, add, up, projectAt } = machine();
  add("app", "second");
  cpSync(at("second"), at("copy"), { recursive: true });
  expect([up("app"), projectAt("second"), projectAt("copy")]).toEqual([at("app"), at("app"), undefined]);
  rmSync(at("app"), { recursive: true });
  expect([projectAt("second"), up("second")]).toEqual([undefined, at("second")]);
});
