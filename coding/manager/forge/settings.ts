/** The manager's settings for its repository and forge, and the files that they name. */
import { X509Certificate } from "node:crypto";
import { isAbsolute } from "node:path";
import { rootCertificates } from "node:tls";
import { ForgeKind } from "../../contract/forge.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../../shared/core/contract/errors.ts";
import { tryReadFile } from "../../../shared/core/files.ts";
import { type SettingValues, setting } from "../../../shared/daemon/process/config.ts";
import { line, oneOf, urlOf, wholeNumber } from "../../../shared/daemon/process/settings.ts";

export const DEFAULT_POLL_MS = 30_000;

const address = urlOf("https", "http").refine(
  (url) => !/[@?#\s]/.test(url),
  "expected a URL without a user, password or query",
);
const file = line.refine((path) => isAbsolute(path), "expected an absolute path");

export const FORGE_SETTINGS = {
  repository: setting<string | undefined>({
    env: "COTAL_MANAGER_REPOSITORY",
    schema: address.optional(),
    doc: "The clone URL of the workspace's [repository](forge.md), which may contain `{space}`. The manager fetches before each task, and pushes what lands.",
    example: "https://git.example.com/acme/shop.git",
  }),
  branch: setting<string | undefined>({
    env: "COTAL_MANAGER_BRANCH",
    schema: line.refine((name) => /^(?!-)[^\s~^:?*[\\]+$/.test(name), "expected a branch name").optional(),
    doc: "The branch of `COTAL_MANAGER_REPOSITORY` that tasks start from and land on. The default is the repository's default branch.",
    example: "develop",
  }),
  forgeTokenFile: setting<string | undefined>({
    env: "COTAL_MANAGER_FORGE_TOKEN_FILE",
    schema: file.optional(),
    doc: "A file with the forge's access token. It is read at each use.",
    example: "/forge/token",
  }),
  forgeCaFile: setting<string | undefined>({
    env: "COTAL_MANAGER_FORGE_CA_FILE",
    schema: file.optional(),
    doc: "A PEM file with further certificate authorities to trust for the forge.",
    example: "/forge/ca.pem",
  }),
  forgeUrl: setting<string | undefined>({
    env: "COTAL_MANAGER_FORGE_URL",
    schema: address.optional(),
    doc: "Without `COTAL_MANAGER_REPOSITORY`: the web address of the forge whose API may receive the token.",
    example: "https://git.example.com",
  }),
  forge: setting<ForgeKind | undefined>({
    env: "COTAL_MANAGER_FORGE",
    schema: oneOf(ForgeKind.options).optional(),
    doc: "`github` or `gitea`. By default, the manager asks the server.",
    example: "gitea",
  }),
  forgePollMs: setting({
    env: "COTAL_MANAGER_FORGE_POLL_MS",
    schema: wholeNumber(100, 3_600_000),
    default: DEFAULT_POLL_MS,
    doc: "Milliseconds between checks of a pull request that a run follows.",
    example: "10000",
  }),
};
export type ForgeSettings = Partial<SettingValues<typeof FORGE_SETTINGS>>;

export const refusal = (message: string, next: string): Error =>
  notExecuted(ErrorCode.FailedPrecondition, message, next);

/** The token's file cannot be used as it is. */
export class TokenFileError extends CotalError {
  constructor(message: string, next: string) {
    super(ErrorCode.FailedPrecondition, message, { next, outcome: Outcome.NotExecuted });
  }
}

export function readToken(path: string): string {
  const token = tryReadFile(path)?.trim();
  if (token !== undefined && /^[!-~]{1,4096}$/.test(token)) return token;
  const problem = token === undefined ? "cannot be read" : "must have the token and nothing else";
  throw new TokenFileError(`the forge's token file ${path} ${problem}`, "fix it, or COTAL_MANAGER_FORGE_TOKEN_FILE");
}

/** Adds the public authorities, because a forge can store LFS files and logs on other servers. */
export function readAuthorities(path: string | undefined): string | undefined {
  if (path === undefined) return undefined;
  const own = tryReadFile(path)?.trim() ?? "";
  try {
    new X509Certificate(own);
  } catch {
    throw refusal(`cannot read a PEM certificate from ${path}`, "fix it, or COTAL_MANAGER_FORGE_CA_FILE");
  }
  return [own, ...rootCertificates, ""].join("\n");
}
