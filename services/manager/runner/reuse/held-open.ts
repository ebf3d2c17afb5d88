/** Finds processes that could still write to a directory after it has been moved, such as a server that was left running. */
import { spawnSync } from "node:child_process";
import { readdirSync, readlinkSync } from "node:fs";
import { tryListFolder, tryReadFile, unlessFailing } from "../../../../shared/core/files.ts";

const LSOF_TIMEOUT_MS = 20_000;

/**
 * Whether a process has its working directory, an open or mapped file, or a mount below a directory with this name. Of
 * another user's process, at most the mounts are seen. Throws if the processes cannot be listed.
 */
export function isHeldOpen(name: string, platform = process.platform): boolean {
  const marker = `/${name}/`;
  if (platform !== "linux") return listOpenFiles().includes(marker);
  const pids = readdirSync("/proc").map(Number).filter(Number.isInteger);
  return pids.some((pid) => pathsOfProcess(`/proc/${pid}`).some((text) => text?.includes(marker)));
}

function pathsOfProcess(directory: string): (string | undefined)[] {
  const links = ["cwd", "root", ...tryListFolder(`${directory}/fd`).map((descriptor) => `fd/${descriptor}`)];
  return [
    ...links.map((link) => unlessFailing(() => readlinkSync(`${directory}/${link}`))),
    ...["maps", "mountinfo"].map((table) => tryReadFile(`${directory}/${table}`)),
  ];
}

function listOpenFiles(): string {
  const env = { PATH: "/usr/sbin:/usr/bin" };
  const options = { env, encoding: "utf8", maxBuffer: Infinity, timeout: LSOF_TIMEOUT_MS } as const;
  const { status, stdout, error } = spawnSync("lsof", ["-n", "-P", "-w", "-F", "n"], options);
  if (status !== 0) throw new Error(`cannot list the open files: ${error?.message ?? `lsof exited with ${status}`}`);
  return stdout;
}
