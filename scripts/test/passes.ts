/**
 * Remembers the commit at which each test file last passed. Every run updates an ignored file in the checkout, and
 * `--record` also updates the committed durations, which a fresh clone has.
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { execaSync } from "execa";
import { z } from "zod";
import type { Durations } from "./durations.ts";

const PASSES_FILE = ".test-passes.json";
const COMMIT_LENGTH = 8;

export type Pass = {
  /** Ends with `-dirty` if tracked files had changes. */
  readonly commit: string;
  /** Absent if the commit is not in the history of HEAD. */
  readonly commitsAgo: number | undefined;
};

const git = (...args: string[]): string => execaSync("git", args, { reject: false }).stdout ?? "";

/** Returns `undefined` outside a Git repository. */
export const currentCommit = (): string | undefined =>
  git("describe", "--always", "--dirty", "--exclude=*", `--abbrev=${COMMIT_LENGTH}`) || undefined;

function readLocalPasses(): Record<string, string> {
  if (!existsSync(PASSES_FILE)) return {};
  return z.record(z.string(), z.string()).parse(JSON.parse(readFileSync(PASSES_FILE, "utf8")));
}

export function savePasses(files: readonly string[], commit: string): void {
  const passes = { ...readLocalPasses(), ...Object.fromEntries(files.map((file) => [file, commit])) };
  const temporary = `${PASSES_FILE}.${process.pid}`;
  writeFileSync(temporary, JSON.stringify(passes));
  renameSync(temporary, PASSES_FILE);
}

/** Returns a function that finds a file's newest pass, whether local or committed. */
export function readLastPasses(durations: Durations): (file: string) => Pass | undefined {
  const local = readLocalPasses();
  const history = git("rev-list", "HEAD").split("\n");
  const ages = new Map(history.map((commit, age) => [commit.slice(0, COMMIT_LENGTH), age]));
  const rank = ({ commitsAgo }: Pass): number => commitsAgo ?? history.length;
  return (file) =>
    [local[file], durations.get(file)?.passedAt]
      .filter((commit) => commit !== undefined)
      .map((commit) => ({ commit, commitsAgo: ages.get(commit.slice(0, COMMIT_LENGTH)) }))
      .toSorted((a, b) => rank(a) - rank(b))[0];
}

export function describePass(pass: Pass | undefined): string {
  if (pass === undefined) return "no recorded pass";
  const { commit, commitsAgo = 0 } = pass;
  const age = commitsAgo === 0 ? "" : `, ${commitsAgo} ${commitsAgo === 1 ? "commit" : "commits"} ago`;
  return `last passed at ${commit}${age}`;
}
