/** What the parts of a runner share. */
import type { AttachFrame, Commands, RunnerInput, Timings } from "./control/protocol.ts";
import type { ReplyStream } from "./control/socket.ts";
import type { Preset } from "../../../shared/agents/programs/presets/preset.ts";
import type { StatusBoard } from "./status.ts";
import type { Transcript } from "./transcript.ts";

export type RunnerContext = RunnerInput & {
  readonly dir: string;
  readonly preset: Preset;
  readonly timings: Timings;
  readonly status: StatusBoard;
  readonly transcript: Transcript;
  /** Aborted when the runner starts to stop. */
  readonly stopping: AbortSignal;
  /** Aborted when it has stopped. Its process may go on, and another runner may then have its directory. */
  readonly ended: AbortSignal;
  /** Stops the runner with an error. The manager decides whether to start another. */
  readonly fail: (thrown: unknown) => void;
  /** Registers work for when the runner stops. All of it runs concurrently, and at once if it has stopped. */
  readonly onStop: (release: (how: StopReason) => Promise<void>) => void;
};

export type StopReason = "stop" | "retire" | "failure";

/** The control requests that this kind of agent supports. */
export type Controls = Partial<Commands> & { readonly attach?: (frames: ReplyStream<AttachFrame>) => void };

/** A model agent stores each step of its work in the space, so a repeated turn continues where the last one stopped. */
export const isModelAgent = ({ command }: Pick<RunnerInput, "command">): boolean => command.preset === "model";
