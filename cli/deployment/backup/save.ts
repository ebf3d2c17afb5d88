/** The step of `deploy/backup` that saves everything but the managers' volumes. */
import { existsSync, statSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { webhookPaths } from "../../../launcher/stack/notifier.ts";
import { knownSpaces } from "../../../shared/local/state-folder.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { addedSpaces } from "../../../shared/identity/keys/added-spaces.ts";
import type { Output } from "../../core/output/output.ts";
import { formatBytes, table } from "../../core/output/text.ts";
import { CONTAINER_USER, type Checkout, setOwner } from "../checkout.ts";
import { runProgram } from "../programs.ts";
import { archiveHostFiles } from "./host-files.ts";
import { Mirror } from "./live/mirror.ts";
import { ARCHIVES, MANIFEST, type Manifest, VOLUMES, seal } from "./manifest.ts";

const CONTENTS: Readonly<Record<string, string>> = {
  [ARCHIVES.spaces]: "messages, runs, approvals and permissions",
  [ARCHIVES.webhooks]: "triggers and notifications",
  [ARCHIVES.host]: "settings, certificates, tokens and personas",
};

/** The options with which the CLI reaches the broker from the container of `spaces`. */
export function brokerOptions(): string[] {
  return ["--state", VOLUMES.state, "--server", process.env["COTAL_SERVERS"] ?? ""];
}

/** Writes a backup of each space to the temporary volume. */
export async function backUpSpaces(names: readonly string[]): Promise<void> {
  setOwner(VOLUMES.scratch, CONTAINER_USER);
  for (const name of names) {
    const command = ["cotal", "backup", name, join(VOLUMES.scratch, name), ...brokerOptions()];
    await runProgram(`back up the space ${name}`, command, { user: CONTAINER_USER });
  }
}

/** Returns the manifest's list of the spaces. */
export async function archiveSpaces(folder: string): Promise<Manifest["spaces"]> {
  const names = knownSpaces(VOLUMES.state);
  if (names.length === 0) throw notExecuted(ErrorCode.NotFound, "this deployment has no space", "run deploy/setup");
  await backUpSpaces(names);
  await archive(join(folder, ARCHIVES.spaces), VOLUMES.scratch, names);
  const added = addedSpaces("provisioner", join(VOLUMES.keys, "provisioner", "{space}"));
  return names.map((name) => ({ name, isAdded: added.includes(name) }));
}

async function archiveWebhooks(folder: string): Promise<void> {
  // No space has a dot in its name.
  const copy = join(VOLUMES.scratch, ".desk");
  new Mirror(VOLUMES.desk, copy).settle();
  const webhooks = knownSpaces(VOLUMES.state).map((space) => dirname(webhookPaths({ state: copy, space }).actors));
  const existing = webhooks.filter((path) => existsSync(path)).map((path) => relative(copy, path));
  await archive(join(folder, ARCHIVES.webhooks), copy, existing);
}

export async function saveBackup(checkout: Checkout, folder: string, out: Output): Promise<void> {
  // The archives get their mode before they have any content.
  process.umask(0o077);
  // First, so that the backup has the run of each event that a trigger has recorded as handled.
  await archiveWebhooks(folder);
  const spaces = await archiveSpaces(folder);
  const outside = await archiveHostFiles(checkout, join(folder, ARCHIVES.host));
  const archives = Object.keys((await seal(folder, { checkout: checkout.hostRoot, spaces })).archives);
  for (const name of [...archives, MANIFEST]) setOwner(join(folder, name), statSync(folder));
  const describe = (name: string): string[] => [
    `  ${name}`,
    formatBytes(statSync(join(folder, name)).size),
    CONTENTS[name] ?? "clone, worktrees and conversations",
  ];
  out.lines(...table(archives.map(describe)));
  for (const path of outside) out.lines(`${path} is outside the checkout, so the backup does not have it.`);
}

function archive(file: string, folder: string, entries: readonly string[]): Promise<string> {
  const command = ["tar", "-cf", file, "-C", folder, "--exclude=*.lock", "--null", "--files-from=-"];
  return runProgram(`archive ${folder}`, command, { input: entries.join("\0") });
}
