/** Starts the A2A server once a local space publishes something. The delivery service lists those names in a file. */
import { watch } from "node:fs";
import { basename } from "node:path";
import { repeat } from "../../shared/core/async/retry.ts";
import { pollInterval } from "../../shared/core/async/timings.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { tryReadFile } from "../../shared/core/files.ts";
import { knownSpaces, launcherPaths } from "../../shared/local/state-folder.ts";
import type { Report } from "./events.ts";

export const A2A_SERVER = "a2a";
const RETRY = { baseMs: 1000, capMs: 15_000 };
/** Only for a folder that cannot be watched. */
const POLL_MS = pollInterval(2000);

type Options = { readonly state: string; readonly report: Report; readonly signal: AbortSignal };

export const publishedNames = (state: string, space: string): string[] =>
  (tryReadFile(launcherPaths(state).published(space)) ?? "").split("\n").filter((name) => name !== "");

const isAnythingPublished = (state: string): boolean =>
  knownSpaces(state).some((space) => publishedNames(state, space).length > 0);

/**
 * If something is published already, it resolves after the first call of `start`, and otherwise at once. A failure is
 * only a warning, and `start` is called again until it succeeds.
 */
export async function startWhenPublished(options: Options, start: () => Promise<void>): Promise<void> {
  const { state, report, signal } = options;
  const attempted = Promise.withResolvers<void>();
  const onError = (thrown: unknown): void => {
    const { message, next = "run cotal doctor" } = toCotalError(thrown);
    report({ kind: "warning", message: `nothing serves the A2A publications: ${message}`, next });
  };
  const keepTrying = (): Promise<void> =>
    repeat({ delay: RETRY, signal, onError }, async () => {
      await start().finally(attempted.resolve);
      return "done";
    });
  if (isAnythingPublished(state)) await Promise.race([keepTrying(), attempted.promise]);
  else void untilPublished(state, signal).then(keepTrying);
}

/** Also resolves when the signal aborts. */
async function untilPublished(state: string, signal: AbortSignal): Promise<void> {
  const { run, published } = launcherPaths(state);
  const watched = new Promise<void>((resolve, reject) => {
    const check = (): void => {
      if (isAnythingPublished(state)) watcher.close();
    };
    const onChange = (_: unknown, file: string | null): void => {
      if (file === null || file.startsWith(basename(published("")))) check();
    };
    const watcher = watch(run, { signal, persistent: false }, onChange).on("close", resolve).on("error", reject);
    check();
  });
  await watched.catch(() =>
    repeat({ delay: POLL_MS, signal }, () => (isAnythingPublished(state) ? "done" : undefined)),
  );
}
