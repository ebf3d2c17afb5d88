/** Recognises the failures that replacing the forge's token file would fix, and notices when that happens. */
import { statSync } from "node:fs";
import { ForgeError } from "../../forge/http.ts";
import { digestOf } from "../../../shared/core/contract/canonical.ts";
import { tryReadFile } from "../../../shared/core/files.ts";
import { type ForgeSettings, TokenFileError } from "../forge/settings.ts";
import { GitError } from "../processes/git.ts";

/** What Git and Git LFS print after a 401, such as "fatal: Authentication failed for 'https://…'". */
const GIT_REFUSAL =
  /^(?:fatal: Authentication failed for|batch response: (?:Authentication required|Bad credentials))/m;

/** In a user's own checkout, Git signs in as that user and not with the file. */
export const tokenFileOf = ({ repository, forgeTokenFile }: ForgeSettings): string | undefined =>
  repository === undefined ? undefined : forgeTokenFile;

export const isTokenFailure = (thrown: unknown): boolean =>
  thrown instanceof TokenFileError ||
  (thrown instanceof ForgeError && thrown.status === 401) ||
  (thrown instanceof GitError && GIT_REFUSAL.test(thrown.output));

/** Changes whenever the file's content, mode or owner does. */
export function tokenVersion(settings: ForgeSettings): string {
  const file = tokenFileOf(settings);
  const content = file === undefined ? undefined : tryReadFile(file);
  if (file === undefined || content === undefined) return "none";
  const { mode, uid } = statSync(file, { throwIfNoEntry: false }) ?? {};
  return `${mode} ${uid} ${digestOf(content)}`;
}
