/** Finds the secrets that a change adds. A finding describes a secret, and never quotes it. */
import { statSync } from "node:fs";
import { basename, join } from "node:path";
import type { ChangeFinding } from "../../../contract/evidence.ts";
import { tryReadFile } from "../../../../shared/core/files.ts";
import type { ChangedFile } from "../../processes/git-output.ts";
import type { ChangedLine } from "../../processes/git-patch.ts";
import type { WorktreeRecord } from "../../worktrees/records.ts";

type Worktree = Pick<WorktreeRecord, "repository" | "copied">;

const SECRET_FILE_NAMES = Object.values({
  // .env and .env.local, but not .env.example
  environment: /^\.env(?:\.(?!example|sample|template|dist)\w+)?$/,
  // id_ed25519, but not id_ed25519.pub
  sshKey: /^id_(?:rsa|ecdsa|ed25519)$/,
  netrc: /^\.netrc$/,
  // client.p12
  keyStore: /\.(?:p12|pfx)$/,
});

/** The first line of a PEM file, such as one with `BEGIN RSA PRIVATE KEY` between dashes. */
const PRIVATE_KEY = /-----BEGIN [A-Z ]{0,20}PRIVATE KEY/;

/** Each service's tokens start with a fixed prefix. */
const ACCESS_TOKENS = Object.values({
  // AKIA…, ASIA…
  aws: /\bA[KS]IA[A-Z0-9]{16}/,
  // ghp_…, github_pat_…
  gitHub: /\b(?:gh[pousr]|github_pat)_\w{30}/,
  // glpat-…
  gitLab: /\bglpat-[\w-]{20}/,
  // xoxb-…
  slack: /\bxox[baprs]-[\w-]{10}/,
  // sk_live_…
  stripe: /\b[sr]k_live_\w{10}/,
  // sk-proj-…, sk-ant-…
  modelProvider: /\bsk-[\w-]{20}/,
  // AIza…
  google: /\bAIza[\w-]{35}/,
  // npm_…
  npm: /\bnpm_[A-Za-z0-9]{36}/,
});

/** `postgres://ann:…@db` with eight or more characters, unless they are a placeholder such as `${PASSWORD}`. */
const PASSWORD_IN_URL = /:\/\/[\w.-]{1,64}:(?![$<{]|password@)[^\s:@/]{8,128}@/;

/** What stands between a name and its value: `=`, `: "` or `": "`. */
const ASSIGNMENT = String.raw`["']? ?[:=] ?["']?`;
/** A character of a value in Base64 or hexadecimal. */
const ENCODED = String.raw`[\w+/=-]`;

/** `apiKey = "…"` with a value that looks random, and so not `password = readPassword()`. */
const LITERAL_SECRET = new RegExp(
  [
    String.raw`(?:secret|token|passw(?:or)?d|api_?key)\w{0,30}`,
    ASSIGNMENT,
    // The value has a digit and a letter,
    String.raw`(?=${ENCODED}{0,60}\d)(?=${ENCODED}{0,60}[a-z])`,
    // and at least 20 characters.
    String.raw`${ENCODED}{20,200}(?:["';,\s]|$)`,
  ].join(""),
  "i",
);

/** The first one that matches a line describes it. */
const SECRET_KINDS = [
  { description: "a private key", patterns: [PRIVATE_KEY] },
  { description: "an access token", patterns: ACCESS_TOKENS },
  { description: "a password in a URL", patterns: [PASSWORD_IN_URL] },
  { description: "a literal key or password", patterns: [LITERAL_SECRET] },
];

/** A setting such as `API_KEY=plum-quince` in a file that is not committed. It captures the value. */
const SECRET_SETTING = new RegExp(String.raw`(?:key|secret|token|pass)\w{0,40}${ASSIGNMENT}([^\s"',]{8,})`, "gi");

const MAX_COPIED_FILES = 200;
const MAX_COPIED_BYTES = 64 * 1024;
const MAX_COPIED_SECRETS = 200;

export function findSecretFiles(files: readonly ChangedFile[]): ChangeFinding[] {
  return files
    .filter(({ kind, path }) => kind === "added" && SECRET_FILE_NAMES.some((name) => name.test(basename(path))))
    .map(({ path }) => ({ kind: "secret", path }));
}

/** Returns a function that describes the secret in a line's text, if it has one. */
export function secretDescriber(worktree: Worktree): (text: string) => string | undefined {
  const copied = copiedSecrets(worktree);
  return (text) => {
    const secret =
      copied.find(({ value }) => text.includes(value)) ??
      SECRET_KINDS.find(({ patterns }) => patterns.some((pattern) => pattern.test(text)));
    return secret?.description;
  };
}

export function findSecretLines(
  lines: readonly ChangedLine[],
  describeSecret: ReturnType<typeof secretDescriber>,
): ChangeFinding[] {
  const removed = new Set(lines.filter(({ isAdded }) => !isAdded).map(({ text }) => text.trim()));
  // A secret that only moved is not new.
  const newLines = lines.filter(({ isAdded, text }) => isAdded && !removed.has(text.trim()));
  return newLines.flatMap(({ path, line, text }): ChangeFinding[] => {
    const detail = describeSecret(text);
    return detail === undefined ? [] : [{ kind: "secret", path, line, detail }];
  });
}

type CopiedSecret = { readonly value: string; readonly description: string };

/** Lists the secret values in the files that the worktree got from the user's checkout, such as `.env`. */
function copiedSecrets({ repository, copied = [] }: Worktree): CopiedSecret[] {
  const secrets = copied.slice(0, MAX_COPIED_FILES).flatMap((file) => {
    const settings = [...readSmallFile(join(repository, file)).matchAll(SECRET_SETTING)];
    return settings.map(([, value = ""]) => ({ value, description: `a value from ${file}` }));
  });
  return secrets.slice(0, MAX_COPIED_SECRETS);
}

/** Returns an empty text for a directory, and for a file that is too large to be one of settings. */
function readSmallFile(path: string): string {
  const stats = statSync(path, { throwIfNoEntry: false });
  return stats?.isFile() === true && stats.size <= MAX_COPIED_BYTES ? (tryReadFile(path) ?? "") : "";
}
