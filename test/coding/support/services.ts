/** Commands whose "database" is a file outside the worktree, with the worktree's id as its name. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { tryReadFile } from "../../../shared/core/files.ts";
import { shell } from "./workspace-fixture.ts";

export type Call = { readonly name: string; readonly id: string; readonly ports: readonly number[] };

export const PRINT_VARIABLES = 'echo "$COTAL_WORKTREE_ID $COTAL_WORKTREE_PORT $COTAL_WORKTREE_LAST_PORT"';

export function newServices() {
  const directory = mkdtempSync(join(tmpdir(), "cotal-services-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  mkdirSync(join(directory, "databases"));
  const database = `"${directory}/databases/$COTAL_WORKTREE_ID"`;
  /** Records a call, and then runs what `inject` has stored for it. */
  const script = (name: string, work: string): string => `set -e
    echo "${name} $(${PRINT_VARIABLES})" >> ${directory}/calls
    [ ! -e ${directory}/before-${name} ] || . ${directory}/before-${name}
    ${work}
    [ ! -e ${directory}/after-${name} ] || . ${directory}/after-${name}`;
  const calls = (): Call[] =>
    (tryReadFile(join(directory, "calls")) ?? "")
      .split("\n")
      .filter(Boolean)
      .map((line) => {
        const [name = "", id = "", ...ports] = line.split(" ");
        return { name, id, ports: ports.map(Number) };
      });
  return {
    directory,
    commands: {
      // Like `createdb`, it fails if the database exists.
      setup: shell(script("setup", `test ! -e ${database}; touch ${database}`)),
      test: shell(script("test", `cat ${database} *.txt`)),
      teardown: { command: shell(script("teardown", `rm -f ${database}`)), automatic: true },
    },
    /** Succeeds if the worktree has its database. */
    scriptFor: (name: string): string => script(name, `test -e ${database}`),
    calls,
    names: (): string[] => calls().map(({ name }) => name),
    databases: (): string[] => readdirSync(join(directory, "databases")),
    /** `when` is such as `before-teardown` or `after-setup`. */
    inject: (when: string, text: string): void => writeFileSync(join(directory, when), `${text}\n`),
  };
}
