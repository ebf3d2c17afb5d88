/** A repository with a command `test`, in which a test makes a change and reads its evidence. */
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type Files, writeFiles } from "../../support/changes/repository.ts";
import { newWorkspace, shell } from "./workspace-fixture.ts";

/** `commands` are further commands of `cotal.yaml`. */
export function checkedProject(script: string, files: Files, commands: object = {}) {
  const workspace = newWorkspace({ test: shell(script), ...commands }, files);
  const check = (name = "fix", more = {}) => workspace.diff(name, "Fix it", { squash: true, check: "test", ...more });
  /** A file that is `null` is deleted. */
  const edit = (changed: Record<string, string | null>, name = "fix"): void => {
    for (const [file, text] of Object.entries(changed)) {
      if (text === null) rmSync(join(workspace.folder, name, file));
      else writeFiles(join(workspace.folder, name), { [file]: text });
    }
  };
  return {
    ...workspace,
    check,
    edit,
    /** How often the script has run `echo >> ../runs`. */
    runs: () => readFileSync(join(workspace.folder, "runs"), "utf8").length,
    /** Checks the base, and then a change with these files. */
    change: async (changed: Record<string, string | null>, name = "fix") => {
      await check(name);
      edit(changed, name);
      return check(name);
    },
  };
}
