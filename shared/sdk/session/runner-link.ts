/** Connects the session of an `agent: program` to its runner, so that the program can be drained without code of its own. */
import { connect } from "node:net";
import { retry } from "../../core/async/retry.ts";
import { splitLines } from "../../core/async/split-lines.ts";
import { FromProgram, FromRunner } from "../../identity/contract/program-link.ts";
import type { InboxConsumers } from "../../messaging/client/inbox/consumers.ts";

type LinkedSession = {
  readonly consumers: InboxConsumers;
  /** Whether a handler is running, or a message is unacknowledged. */
  readonly isBusy: () => boolean;
  readonly closed: Promise<unknown>;
};

const POLL_MS = 50;

/** The session works without the link, so its failures are ignored. */
export function linkToRunner(path: string, { consumers, isBusy, closed }: LinkedSession): void {
  const socket = connect(path).unref();
  socket.on("error", () => socket.destroy());
  void closed.then(() => socket.destroy());
  const send = (word: string): void => void socket.write(`${word}\n`);
  void consumers.roleOpened.then(() => send(FromProgram.TakesRole));

  const drain = async (): Promise<void> => {
    await consumers.leaveRole();
    await retry({ until: Boolean, delay: POLL_MS }, () => socket.destroyed || !isBusy());
    send(FromProgram.Drained);
  };
  const read = async (): Promise<void> => {
    for await (const word of splitLines(socket)) {
      if (word === FromRunner.Drain) void drain();
      if (word === FromRunner.Release) void consumers.pauseRole();
    }
  };
  read().catch(() => socket.destroy());
}
