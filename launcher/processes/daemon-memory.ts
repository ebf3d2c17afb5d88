/**
 * Memory settings that let a daemon shrink again after a burst of load.
 *
 * - V8's young generation is capped, because by default it grows to 128 MiB and stays there. Daemons with much
 *   work in progress have a higher cap, because otherwise its data is promoted to the old generation and collected late.
 * - glibc uses mmap for buffers of 16 KiB or more, so freeing one returns it to the kernel. Otherwise 64 KiB socket
 *   buffers fragment the heap. Other allocators ignore the variable. Four daemons keep glibc's default of
 *   128 KiB, because each of their many small socket reads would map and unmap a buffer.
 */
import { DAEMONS, type DaemonName } from "../../shared/identity/keys/daemons.ts";

export type DaemonMemory = {
  readonly flags: readonly string[];
  readonly env: Readonly<Record<string, string>>;
};

export function daemonMemory(name: DaemonName): DaemonMemory {
  const threshold = ["provisioner", "workflow", "serving", "a2a"].includes(name) ? "131072" : "16384";
  const flags = [`--max-semi-space-size=${DAEMONS[name].semiSpaceMib}`];
  // These daemons set this flag themselves. Pass it here too, since changing a flag invalidates V8's code cache.
  if (["workflow", "serving", "a2a"].includes(name)) flags.push("--heap-growing-percent=50");
  return { flags, env: { MALLOC_MMAP_THRESHOLD_: threshold } };
}
