/** The broker stores an account's JWT without syncing it, so a power cut could undo a revocation or lose a new space. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { flushFile, flushFolder } from "../../../shared/core/durable-files.ts";
import { listIfThere } from "../../../shared/core/files.ts";
import { deploymentOf } from "../../../shared/core/keys/deployment.ts";

export const resolverFolder = (state: string): string => join(state, "broker", "accounts");

/** It reaches only the brokers on this machine. Others copy a JWT that they lack from their peers. */
export function flushAccounts(state: string): void {
  // The broker's volume is not mounted here, but Docker keeps all volumes on one file system.
  if (deploymentOf() === "compose") execFileSync("sync", ["--file-system", state]);
  const folder = resolverFolder(state);
  const files = listIfThere(folder);
  for (const file of files) flushFile(join(folder, file));
  if (files.length > 0) flushFolder(folder);
}
