/**
 * An ext4 file system in an image file, mounted in a mount namespace of its own. The image has only what the kernel has
 * written to the device, so a copy of it is what a power cut would leave.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import type { Fixture } from "../../support/spaces/fixture.ts";

export type Disk = Awaited<ReturnType<typeof createDisk>>;

/** Without the second option, ext4 syncs a replaced file even if the program has not asked for it. */
const MOUNT_OPTIONS = "loop,noauto_da_alloc";

export const canCreateDisk = (): boolean => process.getuid?.() === 0 && existsSync("/dev/loop-control");

export async function createDisk({ root, defer }: Fixture) {
  const [image, copy, path] = [join(root, "disk.img"), join(root, "copy.img"), join(root, "disk")];
  mkdirSync(path);
  await execa("mkfs.ext4", ["-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0", image, "400M"]);
  // The namespace, and with it the mount, ends when this process closes the pipe or dies.
  const holder = spawn("unshare", ["--mount", "sh", "-c", "echo; exec cat"], { stdio: ["pipe", "pipe", "inherit"] });
  defer(() => holder.stdin.end());
  await once(holder.stdout, "data");
  const inside = (...command: string[]) => ["nsenter", [`--target=${holder.pid}`, "--mount", ...command]] as const;
  const mount = () => execa(...inside("mount", "-o", MOUNT_OPTIONS, image, path));
  await mount();
  return {
    path,
    /** Wraps a command so that it sees the disk. */
    inside,
    /** Call it when no process uses the disk any more. */
    dropUnsynced: async (): Promise<void> => {
      // The kernel also writes by itself every few seconds, which must not happen during the copy.
      do await execa("cp", ["--sparse=always", image, copy]);
      while ((await execa("cmp", ["--silent", image, copy], { reject: false })).failed);
      await execa(...inside("umount", path));
      renameSync(copy, image);
      await mount();
    },
  };
}
