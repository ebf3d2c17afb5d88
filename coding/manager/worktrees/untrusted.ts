/**
 * Protects the user from a worktree whose code someone else wrote, such as a stranger's pull request. Such a worktree
 * gets none of the checkout's ignored files, and its sandbox hides those that may hold secrets.
 */
import { existsSync } from "node:fs";
import { basename, join } from "node:path";
import type { DiffArgs } from "../../contract/workspace.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { commonDirectory } from "../../../services/manager/sandbox/repository.ts";
import { listIncluded } from "../setup/prepare.ts";
import type { Tools } from "./checkouts.ts";
import type { WorktreeRecord } from "./records.ts";

/** Such as `.env`, `.env.local`, `.envrc` or `.npmrc`. */
const SECRET_FILE = /^\.(?:env|npmrc$|pypirc$|netrc$)/;
/** Each is an argument of every sandboxed command. */
const MAX_HIDDEN = 500;

const ACCEPT = "or accept the risk with --trust";

type Request = { readonly untrusted: DiffArgs["untrusted"]; readonly isSandboxed: boolean };

/** Returns the field `untrusted` of a new worktree's record. Throws if its code could not be confined. */
export async function confineUntrusted(
  tools: Tools,
  repository: string,
  { untrusted, isSandboxed }: Request,
): Promise<WorktreeRecord["untrusted"]> {
  if (untrusted === undefined) return undefined;
  if (untrusted === "accepted") return { hidden: [], isAccepted: true };
  const refuse = (problem: string, next: string): Error =>
    notExecuted(ErrorCode.FailedPrecondition, `cannot run someone else's code: ${problem}`, next);
  if (!isSandboxed && !tools.remotes.settings.isolatesAgents)
    throw refuse("it would have your rights", `use a sandbox or a container's manager, ${ACCEPT}`);
  if (existsSync(join(commonDirectory(repository), "git-crypt")))
    throw refuse("it could read the keys of git-crypt", `use a clone that is not unlocked, ${ACCEPT}`);

  // With `--directory`, Git does not list the files of a directory such as `node_modules`.
  const untracked = await tools.git.list(repository, ["ls-files", "-z", "--others", "--directory"]);
  const secrets = untracked.filter((path) => !path.endsWith("/") && SECRET_FILE.test(basename(path)));
  const hidden = [...new Set([...secrets, ...(await listIncluded(tools, repository))])];
  if (hidden.length > MAX_HIDDEN)
    throw refuse(
      `more than ${MAX_HIDDEN} files would have to be hidden from it`,
      `shorten .worktreeinclude, ${ACCEPT}`,
    );
  return { hidden: hidden.map((path) => join(repository, path)) };
}
