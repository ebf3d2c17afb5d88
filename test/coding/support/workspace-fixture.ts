/** Gives a test its own repository and workspace. */
import { mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import type { WorkspaceSettings } from "../../../coding/manager/open.ts";
import { type Files, createRepository } from "../../support/changes/repository.ts";
import { type TestWorkspace, openTestWorkspace } from "./workspace.ts";

export const WORKSPACE_CHILD = join(import.meta.dirname, "workspace-child.ts");

/** `commands` become those of `cotal.yaml`. The repository ignores `node_modules` and `.env`. */
export function newWorkspace(
  commands: object = {},
  files: Files = {},
  subdirectory = "",
  settings: Partial<WorkspaceSettings> = {},
): TestWorkspace {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "cotal-workspace-")));
  createRepository(join(root, "repository"), {
    [join(subdirectory, "cotal.yaml")]: JSON.stringify({ commands }),
    ".gitignore": "node_modules\n.env\n",
    "a.txt": "one\n",
    ...files,
  });
  const workspace = openTestWorkspace(root, subdirectory, settings);
  onTestFinished(() => {
    workspace.close();
    rmSync(root, { recursive: true, force: true, maxRetries: 3 });
  });
  return workspace;
}

export const shell = (script: string): string[] => ["sh", "-c", script, "sh"];
