/**
 * Forwards frames between an attach session and an agent's runner. The viewer is the client that attached.
 *
 * Invariant: a slow viewer never slows the agent. Terminal output that does not fit the window is counted and dropped,
 * and the viewer gets a new copy of the screen once it has caught up.
 */
import { StringDecoder } from "node:string_decoder";
import type { FrameStream } from "../../../shared/delegation/client/frame-stream.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { type AgentFrame, type ViewerFrame, dataFrames } from "../../../shared/delegation/contract/sessions.ts";
import type { Runner } from "../runner/control/handle.ts";

/** The flow-control window of an attach session. */
export const WINDOW_FRAMES = 256;

export type Relay = {
  readonly stream: FrameStream<ViewerFrame, AgentFrame>;
  readonly runner: Pick<Runner, "attach" | "call">;
  /** The viewer, as `owner.actor`. */
  readonly from: string;
  readonly onDropped: (bytes: number) => void;
  readonly onRunnerGone: () => void;
};

/** Resolves when the stream has ended and its input is delivered. */
export async function runRelay(relay: Relay): Promise<void> {
  const { stream, runner, from } = relay;
  const decoder = new StringDecoder();
  let output: Promise<void> | undefined;
  for await (const frame of stream.frames()) {
    try {
      if (frame.k === "ready") output ??= relayOutput(relay).catch(relay.onRunnerGone);
      else if (frame.k === "resize") await runner.call("resize", frame);
      else if (frame.k === "prompt") await runner.call("prompt", { from, text: frame.text });
      else await runner.call("input", { from, data: decoder.write(Buffer.from(frame.b, "base64")) });
    } catch (thrown) {
      await stream.sendWhenPossible({ k: "rejected", message: toCotalError(thrown).message });
    }
  }
}

async function relayOutput(relay: Relay): Promise<void> {
  while (!relay.stream.signal.aborted) {
    const bytes = await relayOneScreen(relay);
    relay.onDropped(bytes);
    await relay.stream.sendWhenPossible({ k: "drop", bytes });
  }
}

/** Runs until the stream ends, or the viewer has caught up after missing output. Returns how many bytes it missed. */
async function relayOneScreen({ stream, runner }: Relay): Promise<number> {
  const stop = new AbortController();
  stream.signal.addEventListener("abort", () => stop.abort(), { signal: stop.signal });
  // Set from the first output that does not fit. Once half of the window is free, this function returns, and the
  // caller attaches again to get the current screen.
  let dropped: number | undefined;
  for await (const frame of runner.attach(stop.signal)) {
    if (frame.kind === "entry") await stream.sendWhenPossible({ k: "entry", entry: frame.entry });
    else if (dropped !== undefined) dropped += frame.kind === "output" ? Buffer.byteLength(frame.data) : 0;
    else if (frame.kind === "screen")
      await stream.sendWhenPossible({ k: "resize", cols: frame.cols, rows: frame.rows }, ...dataFrames(frame.data));
    else {
      const frames = dataFrames(frame.data);
      if (stream.capacity >= frames.length) await stream.sendWhenPossible(...frames);
      else {
        dropped = Buffer.byteLength(frame.data);
        void stream.untilCapacity(WINDOW_FRAMES / 2).then(() => stop.abort());
      }
    }
  }
  return dropped ?? 0;
}
