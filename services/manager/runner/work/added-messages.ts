/**
 * Adds a person's messages to a running workflow turn, for the manager's `steer`.
 *
 * Unlike a direct message (see `../turns/steering.ts`), such a message is not stored and never gets a turn of its own, in which
 * the agent could edit files that the workflow is testing. The turn's result says which ones the agent read, so that the
 * workflow can send the others itself.
 */
import { jsonLine } from "../../../../shared/mcp/format.ts";
import type { RunnerContext } from "../context.ts";
import type { Commands } from "../control/protocol.ts";
import type { Driver } from "../drivers/driver.ts";
import { type Reader, writePrompt } from "../prompts/prompt-format.ts";
import { Heading, readable } from "../prompts/prompts.ts";
import { isPerson } from "../answers/replies.ts";

export type AddedMessage = Parameters<Commands["steer"]>[0];

export type AddedMessages = {
  /** Returns whether the agent program has queued the message. */
  readonly add: (message: AddedMessage) => Promise<boolean>;
  /** Call when the prompt has ended. Returns the ids of the messages that it handled. */
  readonly handled: () => string[];
};

export function createAddedMessages(
  { launch, transcript }: Pick<RunnerContext, "launch" | "transcript">,
  driver: Driver,
  reader: Reader,
): AddedMessages {
  const queued = new Map<string, () => boolean>();
  return {
    add: async ({ id, from, text }) => {
      if (queued.has(id)) return true;
      if (driver.steer === undefined || launch.persona.steer === false || !isPerson(from)) return false;
      const line = jsonLine({ kind: "message", from, text });
      const steered = await driver.steer(writePrompt([{ heading: Heading.Added, lines: [line] }], reader));
      if (typeof steered === "string") return false;
      queued.set(id, steered.wasHandled);
      transcript.add("prompt", readable(line));
      return true;
    },
    handled: () => [...queued].flatMap(([id, wasHandled]) => (wasHandled() ? id : [])),
  };
}
