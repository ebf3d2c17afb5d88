/** Finds the files that a checkout writes exactly as they are committed. Only those can come from an earlier checkout. */
import type { ConfigEntry, TreeFile } from "../processes/git-output.ts";
import type { Git } from "../processes/git.ts";

/** With these, a file's content depends on more than its commit. Git LFS and git-crypt use `filter`. */
const CONVERTING_ATTRIBUTES = new Set(["filter", "ident", "working-tree-encoding"]);
const KEEPS_LINE_ENDINGS = new Set(["false", "no", "off", "0", "input"]);

/** False if the settings may convert any file, or if the repository is a partial clone, which lacks some. */
export async function canHavePlainFiles(git: Git, checkout: string): Promise<boolean> {
  const config = await git.config(checkout);
  const last = (key: string): ConfigEntry | undefined => config.findLast((entry) => entry.key === key);
  const autoCrlf = last("core.autocrlf");
  if (autoCrlf !== undefined && !KEEPS_LINE_ENDINGS.has(autoCrlf.value?.toLowerCase() ?? "true")) return false;
  if (last("core.eol")?.value?.toLowerCase() === "crlf") return false;
  return !config.some(({ name }) => name === "promisor" || name === "partialclone");
}

/** The checkout's index must have the files of `HEAD`. */
export async function listPlainFiles(git: Git, checkout: string): Promise<TreeFile[]> {
  const head = await git.run(checkout, ["rev-parse", "HEAD"]);
  const files = await git.regularFiles(checkout, head);
  const attributes = await git.attributes(
    checkout,
    files.map(({ path }) => path),
  );
  const converting = attributes.filter(
    ({ name, value }) => CONVERTING_ATTRIBUTES.has(name) || (name === "eol" && value === "crlf"),
  );
  const converted = new Set(converting.map(({ path }) => path));
  return files.filter(({ path }) => !converted.has(path));
}
