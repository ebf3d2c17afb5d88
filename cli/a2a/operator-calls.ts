/** The operator's calls for a process that keeps running. */
import { existsSync } from "node:fs";
import { pause } from "../../shared/core/async/wait.ts";
import type { Call } from "../../shared/endpoints/client/caller.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { operatorCredentials, withClient } from "../core/connection/operator.ts";
import type { Target } from "../core/connection/target.ts";

/** A new connection picks up a renewed credential. */
const SHARE_MS = 10_000;
/** Longer than any call's deadline. */
const LINGER_MS = 20_000;

export const hasOperatorCredentials = ({ state, space }: Target): boolean =>
  existsSync(trustPaths(state).operatorCreds(space));

/** Calls share a connection for a while. The one after a failure gets a new connection. */
export function operatorCalls(target: Target, stopping: AbortSignal): Call {
  let latest: Promise<Call> | undefined;
  const stopSharing = (shared: Promise<Call>): void => {
    if (latest === shared) latest = undefined;
  };
  const open = (): Promise<Call> => {
    const shared = new Promise<Call>((resolve, reject) => {
      withClient(target, operatorCredentials(target), async ({ call }) => {
        resolve(call);
        await pause(SHARE_MS, stopping);
        stopSharing(shared);
        await pause(LINGER_MS, stopping);
      }).catch(reject);
    });
    return shared;
  };
  return async (...args) => {
    const shared = (latest ??= open());
    try {
      const call = await shared;
      return await call(...args);
    } catch (thrown) {
      stopSharing(shared);
      throw thrown;
    }
  };
}
