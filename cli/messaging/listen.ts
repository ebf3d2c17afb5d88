/**
 * Prints incoming messages for `tail` and `join` until a count, a timeout, Ctrl-C, or a closed output.
 *
 * Invariant: a message is acknowledged only after the operating system has accepted all of its output. Other
 * messages return to the inbox. Output left unread in a pipe's buffer cannot be detected, and counts as delivered.
 */
import { stopSignals } from "../../launcher/processes/stop-signals.ts";
import { unlessAborted, setLongTimeout } from "../../shared/core/async/wait.ts";
import type { InboxItem } from "../../shared/messaging/client/inbox/item.ts";
import type { Session } from "../../shared/sdk/session/types.ts";
import { matches } from "../../shared/core/contract/channels.ts";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { Exit } from "../core/exit.ts";
import { printMessage } from "./format-messages.ts";
import { type Output, outputFailureSignal, writeErrorExit } from "../core/output/output.ts";
import { namesFor } from "../../shared/messaging/client/presence/people.ts";
import { type SaveOption, isUnsaved, saveFiles } from "./files.ts";

export type ListenFor = SaveOption & {
  readonly count?: number | undefined;
  readonly timeoutMs?: number | undefined;
  /** Whether to receive direct messages, and requests for the session's role. */
  readonly dm: boolean;
  readonly role: boolean;
  /** Channels and patterns to print. Stored messages of other channels are left for another reader. */
  readonly only?: readonly string[] | undefined;
};

/** Redelivery delay for a message that is left for another reader. */
const REDELIVERY_MS = 5000;

/** Throws `deadline-exceeded` (exit 4) if the timeout expires before the count is reached. */
export async function listen(session: Session, out: Output, options: ListenFor): Promise<Exit> {
  const { count, timeoutMs, dm, role } = options;
  const signals = stopSignals();
  signals.force.addEventListener("abort", () => process.exit(Exit.Refused));
  const broken = outputFailureSignal();
  const timeout = new AbortController();
  const cancelTimer = timeoutMs === undefined ? undefined : setLongTimeout(() => timeout.abort(), timeoutMs);
  const stop = AbortSignal.any([signals.stop, broken, timeout.signal]);
  const inbox = session.inbox({ dm, role });
  let printed = 0;
  let hasUnsaved = false;
  try {
    while (!stop.aborted && printed < (count ?? Infinity)) {
      const item = (await unlessAborted(inbox.next(), stop))?.value;
      if (item === undefined) break;
      if (!isWanted(item, options.only)) {
        item.nak(REDELIVERY_MS);
        continue;
      }
      const names = out.json ? {} : await unlessAborted(namesFor(session, [item.from.id]), stop);
      if (names === undefined) break;
      const files = await saveFiles(session, item.parts, options.save, stop).catch((error: unknown) => {
        if (!stop.aborted) throw error;
      });
      if (files === undefined) break;
      hasUnsaved ||= files.some(isUnsaved);
      const result = await unlessAborted(printMessage(out, item, session.me.principal.owner, names, files), stop);
      if (result === undefined) break;
      if (result !== "written") return writeErrorExit(result);
      item.ack();
      printed += 1;
    }
  } finally {
    cancelTimer?.();
    await inbox.return?.();
  }
  if (broken.aborted) return writeErrorExit(broken.reason);
  if (count === undefined || printed >= count) return hasUnsaved ? Exit.Refused : Exit.Done;
  if (signals.stop.aborted) return Exit.Refused;
  throw new CotalError(ErrorCode.DeadlineExceeded, `timed out after ${printed} of ${count} messages`, {
    next: "increase --timeout, or read earlier messages with cotal history",
  });
}

function isWanted(item: InboxItem, only: readonly string[] | undefined): boolean {
  return item.kind !== "chat" || only === undefined || only.some((pattern) => matches(pattern, item.channel));
}
