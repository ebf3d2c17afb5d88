/** The copy program gives the same result with a command that clones, as it uses on macOS. */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { runnerProgram } from "../../../../shared/agents/programs/manager-programs.ts";
import { writeFiles } from "../../../support/changes/repository.ts";
import { sh } from "../../support/reuse.ts";
import { newWorkspace, shell } from "../../support/workspace-fixture.ts";

const DESCRIBE = `find . -mindepth 1 \\( -type f -newermt 2001-01-01 -printf 'new ' -o -true \\) -printf '%p %M %l\\n' | sort
  grep -r '' . | sort`;

test.runIf(process.platform === "linux")("a clone, and the copy after a failed one, equal a plain copy", () => {
  const { root, repository: from } = newWorkspace();
  writeFiles(from, { "deps/p/a.js": "a", "deps/p/run": `#!${from}/x`, "deps/.cache/b": "", "deps/private/c": "" });
  sh(
    join(from, "deps"),
    `ln -s '${from}/a.txt' link; mkfifo fifo; touch -t 200001010000 p/a.js; chmod 555 p; chmod 700 private`,
  );
  const to = join(root, "to");
  const copyWith = (cloneWith?: string[], keepsTimes = false): string => {
    sh(root, "rm -rf to; mkdir to");
    const request = { from, to, paths: ["deps"], skip: "/.cache$", rewrite: "run$", cloneWith, keepsTimes };
    execFileSync(process.execPath, [runnerProgram("copy/main")], { input: JSON.stringify(request) });
    return sh(to, DESCRIBE);
  };
  const plain = copyWith();
  expect(plain).toContain(`#!${to}/x`);
  const clone = `touch '${root}/cloned'; cp -R -p "$@"`;
  expect([copyWith(shell(clone)), existsSync(join(root, "cloned"))]).toEqual([plain, true]);
  expect(copyWith(shell(`${clone}; touch "$2/partial"; exit 1`))).toBe(plain);
  expect(copyWith(shell(clone), true)).toBe(copyWith(undefined, true));
  sh(from, "chmod 755 deps/p");
});
