/** Routes requests on a runner's control socket. `status` and `stop` work at once; the rest await the agent's start. */
import { ErrorCode, notExecuted } from "../../../../shared/core/contract/errors.ts";
import type { Controls, RunnerContext, StopReason } from "../context.ts";
import { readTranscript, withoutTags } from "../transcript.ts";
import type { AttachFrame, Commands, ControlRequest, TranscriptEntry } from "./protocol.ts";
import type { ReplyStream } from "./socket.ts";

const REPLAYED_ENTRIES = 100;

export function dispatch(
  context: RunnerContext,
  started: Promise<Controls>,
  stop: (how: StopReason) => void,
): (request: ControlRequest, replies: ReplyStream<unknown>) => Promise<void> {
  const stopCommand: Commands["stop"] = ({ retire }) => stop(retire === true ? "retire" : "stop");
  return async ({ op, args }, replies) => {
    if (op === "status") return context.status.watch(replies.send, replies.signal);
    const controls: Controls = op === "stop" ? { stop: stopCommand } : await started;
    if (op === "attach") {
      if (replies.signal.aborted) return;
      return controls.attach === undefined ? streamTranscript(context, replies) : controls.attach(replies);
    }
    const command = controls[op as keyof Commands] as ((args: unknown) => unknown) | undefined;
    if (command !== undefined) return replies.send(await command(args));
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `${context.launch.access.name} has agent: ${context.command.preset}, which does not support ${op}`,
    );
  };
}

/**
 * Serves `attach` for an agent without its own handler: sends the latest transcript entries, then new ones. A slow
 * reader can miss entries, which shows as a gap in their sequence numbers.
 */
function streamTranscript({ dir, transcript }: RunnerContext, frames: ReplyStream<AttachFrame>): void {
  let after: number | undefined;
  const send = (entry: TranscriptEntry): void => {
    if (frames.isBehind() || entry.seq <= (after ?? 0)) return;
    after = entry.seq;
    frames.send({ kind: "entry", entry: withoutTags(entry) });
  };
  const catchUp = (): void => readTranscript(dir, { limit: REPLAYED_ENTRIES }).forEach(send);
  catchUp();
  frames.onDrain(catchUp);
  transcript.watch(send, frames.signal);
}
