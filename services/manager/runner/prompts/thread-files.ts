/**
 * Remembers the files of each thread, so that the model can still read them in a follow-up, and pass them to a peer.
 *
 * Invariants
 * 1. Only the parts are stored. A copy on disk that has been removed is downloaded again, to the same path.
 * 2. In a conversation that all senders share, each sender's threads still have their own files.
 */
import { existsSync, lutimesSync, mkdirSync } from "node:fs";
import { basename, dirname, resolve, sep } from "node:path";
import { retry } from "../../../../shared/core/async/retry.ts";
import { isUnreachable, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { saveFile } from "../../../../shared/messaging/client/files/disk.ts";
import { REQUEST_LIMITS, requestIdOf } from "../../../../shared/requests/contract/requests.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import type { RunnerContext } from "../context.ts";
import { RECEIVED_PREFIX, tagsOfInput } from "../erase/selection.ts";
import { readableDirectory, restrict } from "../files.ts";
import { threadKeyOf } from "../inbox/threads.ts";
import { type Input, type ReceivedFile, type Store, type ThreadFile, pushBounded } from "../store.ts";

const MAX_THREADS = 1000;
const MAX_FILES_PER_THREAD = 256;

type Context = RunnerContext & { readonly session: Session; readonly store: Store };
/** A message, with the thread and the request that it belongs to. */
type Source = Pick<Input, "from" | "thread" | "request" | "replyFor" | "answers">;
type Place = Pick<Source, "thread" | "request">;

/** The follow-ups of a request without a thread have its id as their thread. */
const keyOf = ({ thread, request }: Place): string | undefined =>
  thread ?? (request && threadKeyOf(request.from, request.contextId ?? requestIdOf(request.id) ?? ""));

export function filesOfThread({ state }: Store, place: Place): readonly ThreadFile[] {
  const key = keyOf(place);
  return state.threadFiles?.findLast(({ thread }) => thread === key)?.files ?? [];
}

/** Call for each request of a thread, even without files, because that marks the thread as used. */
export function rememberFiles(store: Store, source: Source, received: readonly ReceivedFile[]): void {
  const thread = keyOf(source);
  const earlier = filesOfThread(store, source).filter(({ path }) => !received.some((file) => file.path === path));
  const tags = tagsOfInput(source);
  const files = [...earlier, ...received.map((file) => ({ ...file, tags }))].slice(-MAX_FILES_PER_THREAD);
  if (thread === undefined || files.length === 0) return;
  const usedAt = Date.now();
  const others = (store.state.threadFiles ?? []).filter(
    (each) => each.thread !== thread && usedAt - each.usedAt < REQUEST_LIMITS.threadRetentionMs,
  );
  pushBounded(others, Object.freeze({ thread, usedAt, files }), MAX_THREADS);
  store.state.threadFiles = others;
  if (received.length > 0) store.save();
  else store.saveSoon();
}

/** Makes sure that the thread's received files are on disk, and stay there for another day. Waits out an outage. */
export async function restoreFiles(context: Context, place: Place, signal: AbortSignal): Promise<void> {
  const { dir, launch, session, store, transcript, timings } = context;
  const policy = { retryIf: isUnreachable, delay: timings.retryMs, signal };
  const readable = resolve(readableDirectory(dir, launch)) + sep;
  for (const { path, part } of filesOfThread(store, place)) {
    // The files of the agent's own answers were in its working directory.
    if (!resolve(path).startsWith(readable) || !basename(path).startsWith(RECEIVED_PREFIX)) continue;
    try {
      if (existsSync(path)) {
        lutimesSync(path, new Date(), new Date());
        continue;
      }
      mkdirSync(dirname(path), { recursive: true, mode: 0o711 });
      const save = () => saveFile(session, { ...part, name: basename(path) }, dirname(path), { signal });
      restrict(await retry(policy, save), launch.user, 0o600);
    } catch (thrown) {
      // Its sender may have removed it, and this request may not need it.
      transcript.add("runner", `Cannot fetch an earlier file of the thread: ${toCotalError(thrown).message}`);
    }
  }
}
