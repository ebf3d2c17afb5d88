/**
 * Usage: main.ts [NAME KEEP]
 * Takes the backup of `deploy/backup` while everything runs. See "Backups" in ../../README.md.
 *
 * It runs from the checkout, in the image of whichever release is deployed, so this folder imports only Node's own modules.
 */
import { execFileSync, spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { join } from "node:path";
import { MANIFEST, digestOf, flush, recordBackup, replaceFile } from "./archives.ts";
import { Mirror } from "./mirror.ts";
import { pruneBackups } from "./prune.ts";

/** Where deploy/backup mounts them. The step `save` sees `PARTS` as its whole backup. */
const [BACKUP, PARTS, PARENT] = ["/complete", "/complete/parts", "/backups"];
const [MANAGERS, COPIES] = ["/managers", "/copies"];
const CACHE = "managed/.compiled";
/** The broker may be on the same disk as the copies. */
const SPARE_BYTES = 2 ** 30;
const MAX_NAMED_FILES = 3;
const TAR_FILES_CHANGED = 1;

type Manifest = { readonly takenAt: string; readonly archives: Record<string, string> };

const print = (line: string): void => void fs.writeSync(1, `${line}\n`);

function hasRoomForCopies(): boolean {
  // `du` fails if a file disappears, but still prints the total.
  const { stdout } = spawnSync("du", ["--summarize", "--bytes", MANAGERS], { encoding: "utf8" });
  const { bavail, bsize } = fs.statfsSync(COPIES);
  // The archives may go to that disk too.
  const copies = fs.statSync(COPIES).dev === fs.statSync(BACKUP).dev ? 2 : 1;
  return bavail * bsize > copies * Number.parseInt(stdout, 10) + SPARE_BYTES;
}

function startCopy(service: string): Mirror {
  const mirror = new Mirror(join(MANAGERS, service), join(COPIES, service), (path) => path === `/${CACHE}`);
  mirror.pass();
  return mirror;
}

function archiveManager(service: string, parent: string): void {
  const archive = join(BACKUP, `${service}.tar`);
  const options = ["--numeric-owner", "--warning=no-file-ignored", `--exclude=${CACHE}`, "-C", join(parent, service)];
  const { status } = spawnSync("tar", ["-cf", archive, ...options, "managed", "workspace"], { stdio: "inherit" });
  if (status === TAR_FILES_CHANGED && parent === MANAGERS)
    throw new Error(
      `the files of ${service} changed, and Docker's disk has no room to copy them; free space, or stop that service first`,
    );
  if (status !== 0) throw new Error(`cannot archive the files of ${service}`);
  print(
    `  ${service}.tar  ${(fs.statSync(archive).size / 2 ** 20).toFixed(1)} MiB  clone, worktrees and conversations`,
  );
}

function reportUnsettled(paths: readonly string[]): void {
  if (paths.length === 0) return;
  const named = paths.slice(0, MAX_NAMED_FILES).map((path) => JSON.stringify(path));
  const more = paths.length > named.length ? ` and ${paths.length - named.length} more` : "";
  print(`These files kept changing, so their copies are from different moments: ${named.join(", ")}${more}.`);
}

/** Adds the managers' archives to the manifest of `save`, and writes it last. */
async function complete(services: readonly string[]): Promise<Manifest> {
  const manifest = JSON.parse(fs.readFileSync(join(PARTS, MANIFEST), "utf8")) as Manifest;
  fs.rmSync(join(PARTS, MANIFEST));
  for (const name of Object.keys(manifest.archives)) fs.renameSync(join(PARTS, name), join(BACKUP, name));
  for (const name of services.map((service) => `${service}.tar`)) {
    await flush(join(BACKUP, name));
    manifest.archives[name] = await digestOf(join(BACKUP, name));
  }
  await flush(BACKUP);
  replaceFile(join(BACKUP, MANIFEST), `${JSON.stringify(manifest, undefined, 2)}\n`, 0o600);
  const { uid, gid } = fs.statSync(BACKUP);
  for (const path of fs.readdirSync(BACKUP).map((name) => join(BACKUP, name)))
    if (fs.statSync(path).uid !== uid) fs.chownSync(path, uid, gid);
  await flush(BACKUP);
  return manifest;
}

async function main([name, keep]: readonly string[]): Promise<void> {
  process.umask(0o077);
  const services = fs.existsSync(MANAGERS) ? fs.readdirSync(MANAGERS) : [];
  const mirrors = hasRoomForCopies() ? services.map(startCopy) : undefined;
  execFileSync(process.execPath, ["cli/deployment/main.ts", "save"], { stdio: "inherit" });
  const unsettled = mirrors?.flatMap((mirror) => mirror.settle()) ?? [];
  for (const service of services) archiveManager(service, mirrors === undefined ? MANAGERS : COPIES);
  reportUnsettled(unsettled);
  if (mirrors === undefined)
    print("Docker's disk has no room for a copy of the managers' files, so they may be from different moments.");
  recordBackup((await complete(services)).takenAt);
  if (name === undefined) return;
  for (const deleted of pruneBackups(PARENT, name, Number(keep))) print(`Deleted ${deleted}.`);
}

main(process.argv.slice(2)).catch((thrown: unknown) => {
  const { message, status } = thrown as Error & { status?: number | null };
  // With an exit code, the step `save` has printed its own error.
  if (typeof status !== "number") process.stderr.write(`deploy/backup: ${message}\n`);
  process.exitCode = status ?? 1;
});
