/** The environment variables that configure Git: who the author is, and where Git's settings come from. */
import { statSync } from "node:fs";
import { isAbsolute, resolve } from "node:path";
import { unlessFailing } from "../../core/files.ts";

type Environment = Readonly<Record<string, string | undefined>>;
/** Git takes a key without a value as true. */
type Setting = { readonly key: string; readonly value: string | undefined };

export const IDENTITY_VARIABLES = [
  "GIT_AUTHOR_NAME",
  "GIT_AUTHOR_EMAIL",
  "GIT_COMMITTER_NAME",
  "GIT_COMMITTER_EMAIL",
  "EMAIL",
];
const FILE_VARIABLES = ["GIT_CONFIG_GLOBAL", "GIT_CONFIG_SYSTEM"];
const NO_SYSTEM_FILE = "GIT_CONFIG_NOSYSTEM";
/** Holds the settings of `git -c`, for Git and every program that it starts. A later setting overrides an earlier one. */
export const GIT_PARAMETERS = "GIT_CONFIG_PARAMETERS";

const ALL_VARIABLES = new Set([...IDENTITY_VARIABLES, ...FILE_VARIABLES, NO_SYSTEM_FILE, GIT_PARAMETERS]);
export const isGitVariable = (name: string): boolean => ALL_VARIABLES.has(name);

/** Such as `include.path` or `includeIf.gitdir:~/shop/.path`. */
const INCLUDE_KEY = /^include(?:if\..*)?\.path$/i;
/**
 * The keys that decide how a commit is made, such as `user.email`, `commit.gpgSign` or `hook.lint.command`. Others are not
 * passed on, because a setting such as `http.extraHeader` or `url.….insteadOf` often holds a token.
 */
const COMMIT_KEY = /^(?:(?:user|author|committer|commit|gpg|hook)\.|core\.hookspath$)/i;

/** A word in the shell's single quotes, such as `'O'\''Brien'`. Git also escapes `!`. */
const QUOTED_WORD = String.raw`(?:'[^']*'|\\['!])+`;
/** `'user.name'='Ann'`, or in the older format `'user.name=Ann'`. */
const PARAMETER = new RegExp(`(${QUOTED_WORD})(?:=(${QUOTED_WORD})?)?`, "g");
/** One piece of a quoted word: the text between two quotes, or an escaped character. */
const QUOTED_PIECE = /'([^']*)'|\\(.)/g;

/** Quotes a word for a shell, or for `GIT_PARAMETERS`. */
export const singleQuote = (word: string): string => `'${word.replaceAll("'", String.raw`'\''`)}'`;
const unquote = (word: string): string => word.replaceAll(QUOTED_PIECE, "$1$2");

/** Returns an entry for `GIT_PARAMETERS`. */
export function formatParameter({ key, value }: Setting): string {
  if (value === undefined) return singleQuote(key);
  // Only a key with `=` needs the newer format, which Git has understood since 2.31.
  return key.includes("=") ? `${singleQuote(key)}=${singleQuote(value)}` : singleQuote(`${key}=${value}`);
}

/** Joins entries or values of `GIT_PARAMETERS`. */
export const joinParameters = (...parts: readonly (string | undefined)[]): string => parts.filter(Boolean).join(" ");

function parseParameters(text: string): Setting[] {
  return [...text.matchAll(PARAMETER)].map(([entry, first = "", second]) => {
    if (entry !== first) return { key: unquote(first), value: second && unquote(second) };
    const [key = "", ...value] = unquote(first).split("=");
    return { key, value: value.length === 0 ? undefined : value.join("=") };
  });
}

/** Reads `GIT_CONFIG_COUNT`, with its `GIT_CONFIG_KEY_0`, `GIT_CONFIG_VALUE_0` and so on. */
function numberedSettings(env: Environment): Setting[] {
  const settings: Setting[] = [];
  for (let index = 0; index < Number(env["GIT_CONFIG_COUNT"]); index += 1) {
    const key = env[`GIT_CONFIG_KEY_${index}`];
    if (key === undefined) break;
    settings.push({ key, value: env[`GIT_CONFIG_VALUE_${index}`] ?? "" });
  }
  return settings;
}

/** Lists the settings that are in variables, in the order in which Git reads them. */
const settingsIn = (env: Environment): Setting[] => [
  ...numberedSettings(env),
  ...parseParameters(env[GIT_PARAMETERS] ?? ""),
];

/** Returns the variables with which Git in another process and directory reads the same settings as it does in `env`. */
export function gitConfigVariables(env: Environment): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const name of FILE_VARIABLES) {
    const file = env[name];
    // An empty value turns the file off, but empty variables are not passed on.
    if (file !== undefined) variables[name] = file === "" ? "/dev/null" : resolve(file);
  }
  if (env[NO_SYSTEM_FILE]) variables[NO_SYSTEM_FILE] = env[NO_SYSTEM_FILE];
  const settings = settingsIn(env).filter(({ key }) => COMMIT_KEY.test(key) || INCLUDE_KEY.test(key));
  if (settings.length > 0) variables[GIT_PARAMETERS] = joinParameters(...settings.map(formatParameter));
  return variables;
}

/** Lists the existing files of settings that the variables name. */
export function gitConfigFiles(env: Environment): string[] {
  const included = settingsIn(env).filter(({ key }) => INCLUDE_KEY.test(key));
  const paths = [...FILE_VARIABLES.map((name) => env[name] ?? ""), ...included.map(({ value }) => value ?? "")];
  return paths.filter((path) => isAbsolute(path) && unlessFailing(() => statSync(path).isFile()) === true);
}
