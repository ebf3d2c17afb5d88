/**
 * Passes the crates that Cargo compiled for a base commit on to the repository's later checkouts.
 *
 * Invariants
 * 1. Cargo compares modification times. So a checkout gets only a build that is older than its own files, and Cargo
 *    compiles the project's own crates again.
 * 2. A checkout gets a complete build or none. A failure costs only the time to compile.
 * 3. A sandbox takes no part. It has its own `CARGO_HOME`, for which Cargo would compile everything again.
 */
import { existsSync, statSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { digestFiles, trackedFiles } from "../../setup/files.ts";
import type { Site, Variables } from "../../setup/site.ts";
import { cargo, usesExternalCrates } from "./cargo.ts";
import { tryCopy } from "./run.ts";

/** Only the project's own crates are compiled incrementally, as in `target/debug/incremental`. */
const INCREMENTAL = String.raw`^target/(?:[^/]+/){1,2}incremental$`;

const snapshotOf = (site: Site): string =>
  join(site.cache, "cargo", digestFiles(site.path, trackedFiles(site, cargo.files)));

const modifiedAt = (path: string): number | undefined => statSync(path, { throwIfNoEntry: false })?.mtimeMs;

/** `variables` are those of the checkout's setup. */
function targetOf(site: Site, variables: Variables | undefined): string | undefined {
  return site.isSandboxed ? undefined : variables?.["CARGO_TARGET_DIR"];
}

/** Stores the build in place of one for other manifests. Nothing may be running in the checkout. */
export async function storeCargoBuild(site: Site, variables: Variables | undefined): Promise<void> {
  const target = targetOf(site, variables);
  if (target === undefined || !existsSync(target) || !usesExternalCrates(site)) return;
  const snapshot = snapshotOf(site);
  if (existsSync(snapshot)) return;
  const request = { from: dirname(target), to: snapshot, paths: [basename(target)], skip: INCREMENTAL };
  await tryCopy(site, { ...request, mode: "snapshot", keepsTimes: true });
}

/** Gives a new checkout the stored build, if it has none. Returns the step. */
export async function reuseCargoBuild(site: Site, variables: Variables | undefined): Promise<string[]> {
  const target = targetOf(site, variables);
  if (target === undefined || existsSync(target)) return [];
  const snapshot = snapshotOf(site);
  const storedAt = modifiedAt(snapshot);
  // Git writes `.git` before the tracked files.
  if (storedAt === undefined || storedAt >= (modifiedAt(join(site.path, ".git")) ?? 0)) return [];

  const staging = join(site.scratch, "cargo-build");
  const name = basename(target);
  const copied = await tryCopy(site, { from: snapshot, to: staging, paths: [name], replaces: true, keepsTimes: true });
  // Another task may have replaced the snapshot meanwhile.
  const isComplete = copied.ok && modifiedAt(snapshot) === storedAt;
  const isMoved = isComplete && (await site.run(["mv", join(staging, name), target])).ok;
  await site.run(["rm", "-rf", "--", staging]);
  return isMoved ? ["Copied the compiled crates of an earlier task"] : [];
}
