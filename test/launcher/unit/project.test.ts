import { chmodSync, mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { ownCommand } from "../../../cli/core/own-command.ts";
import { findProject } from "../../../shared/local/project.ts";
import { worktreeFolder } from "../../../shared/agents/programs/worktree-folder.ts";
import { writeFiles } from "../../support/changes/repository.ts";

/** Creates files, and directories for paths that end in a slash. Returns a function that makes paths absolute. */
function tree(...paths: string[]): (path: string) => string {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "cotal-project-")));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const path of paths) {
    mkdirSync(join(root, path.endsWith("/") ? path : dirname(path)), { recursive: true });
    if (!path.endsWith("/")) writeFileSync(join(root, path), "");
  }
  return (path) => join(root, path);
}

describe("findProject", () => {
  test.each(["cotal.yaml", ".cotal/", ".git/", ".git"])("%s marks a project, and the nearest one wins", (marker) => {
    const at = tree("outer/cotal.yaml", "outer/src/", `outer/inner/${marker}`, "outer/inner/src/deep/");
    expect(findProject(at("outer/inner/src/deep"))).toBe(at("outer/inner"));
    expect(findProject(at("outer/src"))).toBe(at("outer"));
    expect(findProject(at("."))).toBeUndefined();
  });

  test("a directory in a worktree outside the checkout belongs to the checkout's project", () => {
    const at = tree("repo/.git/", "repo/api/cotal.yaml");
    const folder = worktreeFolder(at("worktrees"), at("repo"));
    writeFiles(folder, { "fix/.git": "", "fix/api/cotal.yaml": "" });
    expect(findProject(join(folder, "fix/api"))).toBe(join(folder, "fix/api"));
    writeFiles(folder, { ".checkout": at("repo") });
    expect([findProject(join(folder, "fix")), findProject(join(folder, "fix/api"))]).toEqual([
      at("repo"),
      at("repo/api"),
    ]);
  });

  test("an agent's worktree belongs to the project that contains it", () => {
    const at = tree("app/.cotal/worktrees/fix/.git", "app/.cotal/worktrees/fix/src/cotal.yaml");
    for (const path of ["", "/fix", "/fix/src"]) expect(findProject(at(`app/.cotal/worktrees${path}`))).toBe(at("app"));
  });

  test("a worktree's copy of a project inside a repository belongs to that project", () => {
    const at = tree("repo/.git/", "repo/api/cotal.yaml", "repo/.cotal/worktrees/fix/api/cotal.yaml");
    expect(findProject(at("repo/.cotal/worktrees/fix/api"))).toBe(at("repo/api"));
  });

  test("a link leads to the project of its target", () => {
    const at = tree("app/.git/", "app/src/", "other/.git/");
    symlinkSync(at("app/src"), at("other/link"));
    expect(findProject(at("other/link"))).toBe(at("app"));
  });

  test("a marker in the home directory or a shared directory applies to no directory below it", () => {
    const at = tree("home/.git/", "home/notes/", "home/app/.git/", "shared/.cotal/", "shared/notes/");
    expect(findProject(at("home/notes"), at("elsewhere"))).toBe(at("home"));
    expect(findProject(at("home/notes"), at("home"))).toBeUndefined();
    expect(findProject(at("home/app"), at("home"))).toBe(at("home/app"));
    expect(findProject(at("home"), at("home"))).toBe(at("home"));
    chmodSync(at("shared"), 0o1777);
    expect(findProject(at("shared/notes"))).toBeUndefined();
  });
});

describe("ownCommand", () => {
  test("is cotal after a global install, even in a project that has its own copy", () => {
    const at = tree("lib/cotal/cli/bin.js", "bin/", "app/node_modules/.bin/cotal", "other/");
    symlinkSync(at("lib/cotal/cli/bin.js"), at("bin/cotal"));
    const start = { script: at("bin/cotal"), path: at("bin") };
    expect([ownCommand(at("other"), start), ownCommand(at("app"), start)]).toEqual(["cotal", "cotal"]);
    expect(ownCommand(at("other"), { ...start, path: "" })).toBe(at("bin/cotal"));
  });

  test("is npx cotal only where npx finds the package without downloading it", () => {
    const at = tree("my app/node_modules/.bin/cotal", "my app/src/", "other/");
    const start = { script: at("my app/node_modules/.bin/cotal"), path: at("my app/node_modules/.bin") };
    expect(ownCommand(at("my app/src"), start)).toBe("npx cotal");
    expect(ownCommand(at("other"), start)).toBe(`'${start.script}'`);
  });

  test("is npx cotal inside a checkout, and the program's path outside it", () => {
    const checkout = join(import.meta.dirname, "..", "..", "..");
    const start = { script: join(checkout, "cli", "bin.js"), path: "" };
    expect(ownCommand(join(checkout, "docs"), start)).toBe("npx cotal");
    expect(ownCommand(tree()("."), start)).toMatch(/^node .*\/cli\/bin\.js'?$/);
  });
});
