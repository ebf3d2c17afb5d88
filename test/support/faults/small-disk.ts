/** A small file system that a test can fill. It exists only in a mount namespace of its own, and needs no root. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import type { Fixture } from "../spaces/fixture.ts";

const NAMESPACES = ["--user", "--map-root-user", "--mount"];

export const canCreateSmallDisk = (): boolean => spawnSync("unshare", [...NAMESPACES, "true"]).status === 0;

export async function createSmallDisk({ root, defer }: Fixture) {
  const path = join(root, "disk");
  mkdirSync(path);
  // The namespace, and with it the mount, ends when this process closes the pipe or dies.
  const script = 'mount -t tmpfs -o size=64m tmpfs "$0" && echo && exec cat';
  const holder = spawn("unshare", [...NAMESPACES, "sh", "-c", script, path], { stdio: ["pipe", "pipe", "inherit"] });
  defer(() => holder.stdin.end());
  await once(holder.stdout, "data");
  const filler = `/proc/${holder.pid}/root${path}/filler`;
  const enter = [`--target=${holder.pid}`, "--user", "--mount", "--preserve-credentials", `--wd=${root}`];
  return {
    path,
    /** Wraps a command so that it sees the disk. */
    inside: (...command: string[]) => ["nsenter", [...enter, ...command]] as const,
    /** Call it again to take the space that others have freed meanwhile. */
    fill: () => execa("sh", ["-c", 'cat /dev/zero >>"$0"', filler], { reject: false }),
    free: () => rmSync(filler),
  };
}
