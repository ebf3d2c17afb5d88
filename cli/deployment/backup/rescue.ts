/**
 * Usage: rescue.ts doctor|backup
 * The program of `deploy/rescue`, in a temporary container on the second or third machine.
 *
 * Its input is a tar file with parts of an earlier backup. That has the recovery key, which opens this machine's copy of
 * the first machine's keys. The keys and the earlier backup are only written to memory.
 */
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { damagedBackup } from "../../../shared/backup/format.ts";
import { knownSpaces } from "../../../shared/local/state-folder.ts";
import { Exit, exitCodeForError } from "../../core/exit.ts";
import { createOutput } from "../../core/output/output.ts";
import { toDisplayError } from "../../core/output/system-errors.ts";
import { CONTAINER_USER, setOwner } from "../checkout.ts";
import { RECOVERY_KEY } from "../generate/cluster-keys.ts";
import { becomeContainerUser, runProgram } from "../programs.ts";
import { FILES } from "../setup/answers.ts";
import { digestOf } from "./live/archives.ts";
import { ARCHIVES, MANIFEST, VOLUMES, readManifest, seal } from "./manifest.ts";
import { archiveSpaces } from "./save.ts";

const EARLIER = "/tmp/earlier";
const KEY_COPY = "/copy/keys.json";
const CARRIED_OVER = [ARCHIVES.host, ARCHIVES.webhooks];
const out = createOutput(false);

/** Returns the exit code of a program that has this process's input and output. */
const passThrough = (program: string, ...args: string[]): number =>
  spawnSync(program, args, { stdio: "inherit" }).status ?? 1;

async function recoverKeys(): Promise<void> {
  mkdirSync(EARLIER);
  if (passThrough("tar", "-x", "-C", EARLIER) !== 0) throw damagedBackup("it did not arrive completely");
  const { archives } = readManifest(EARLIER);
  for (const name of CARRIED_OVER)
    if ((await digestOf(join(EARLIER, name))) !== archives[name]) throw damagedBackup(`${name} has been changed`);
  const unpack = ["tar", "-xf", join(EARLIER, ARCHIVES.host), "-C", EARLIER, RECOVERY_KEY, FILES.authorities];
  await runProgram("unpack the recovery key", unpack);
  const recover = ["node", "services/trust/initialise.ts", "recover", join(EARLIER, RECOVERY_KEY)];
  await runProgram("open the copy of the keys", recover, { input: readFileSync(KEY_COPY, "utf8") });
  process.env["NODE_EXTRA_CA_CERTS"] = join(EARLIER, FILES.authorities);
}

function checkSpaces(): number {
  const codes = knownSpaces(VOLUMES.state).map((space) => {
    out.lines(`Space ${space}:`);
    return passThrough("cotal", "doctor", "--space", space, "--server", process.env["COTAL_SERVERS"] ?? "");
  });
  return codes.find((code) => code !== 0) ?? Exit.Done;
}

/** Writes the new backup's files to the standard output, as a tar file that ends with the manifest. */
async function writeBackup(): Promise<number> {
  // No space has a dot in its name.
  const folder = join(VOLUMES.scratch, ".backup");
  mkdirSync(folder);
  const spaces = await archiveSpaces(folder);
  for (const name of CARRIED_OVER) symlinkSync(join(EARLIER, name), join(folder, name));
  // The earlier backup's worktrees would lack work that the runs have recorded since.
  await runProgram("write manager.tar", ["tar", "-cf", join(folder, "manager.tar"), "--files-from=/dev/null"]);
  const { archives } = await seal(folder, { checkout: readManifest(EARLIER).checkout, spaces });
  return passThrough("tar", "-c", "--dereference", "-C", folder, ...Object.keys(archives), MANIFEST);
}

async function main(): Promise<void> {
  process.umask(0o077);
  setOwner(VOLUMES.scratch, CONTAINER_USER);
  becomeContainerUser();
  await recoverKeys();
  process.exitCode = process.argv[2] === "backup" ? await writeBackup() : checkSpaces();
}

main().catch((thrown: unknown) => {
  const error = toDisplayError(thrown);
  out.error(error);
  process.exitCode = exitCodeForError(error);
});
