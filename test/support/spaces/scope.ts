/** Options for opening a service's space inside the test process. */
import { ownUsers } from "../../../shared/profiles/self-minted-credential.ts";
import { createLog } from "../../../shared/daemon/process/log.ts";
import { DEFAULT_FLOOD_LIMITS } from "../../../shared/daemon/config.ts";
import type { ScopeOptions } from "../../../shared/daemon/scope.ts";
import type { DaemonName } from "../../../shared/identity/keys/daemons.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";

export function scopeOptions(
  daemon: DaemonName,
  { url, state }: { readonly url: string; readonly state: string },
): ScopeOptions {
  return {
    daemon,
    space: "main",
    servers: [url],
    keysPattern: trustPaths(state).keys(daemon, "{space}"),
    users: ownUsers(),
    concurrency: 16,
    perCaller: 16,
    signal: new AbortController().signal,
    log: createLog({ service: daemon, level: "silent" }),
    onStatus: () => undefined,
    waiting: () => undefined,
    ...DEFAULT_FLOOD_LIMITS,
    onViolation: () => undefined,
    onServed: () => undefined,
  };
}
