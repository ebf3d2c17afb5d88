/**
 * Passes a person's messages to the turn that is running.
 *
 * Invariant: a message stays queued until a turn has handled it and it has its answer. If the program refuses or misses
 * it, or the turn does not complete, it gets a turn of its own.
 */
import { waitAtMost } from "../../../../shared/core/async/wait.ts";
import type { Driver } from "../drivers/driver.ts";
import { writePrompt } from "../prompts/prompt-format.ts";
import { entriesOf } from "../prompts/message.ts";
import { Heading } from "../prompts/prompts.ts";
import { readerOf } from "../prompts/turn-prompt.ts";
import { traitsOf } from "../work/work.ts";
import type { TurnContext } from "./context.ts";
import { isFromPerson } from "./queue.ts";
import type { Input } from "../store.ts";

export type Steering = {
  /** Sends the queued messages that may join the turn, one at a time and in order. */
  readonly offer: () => void;
  /** Call when the prompt has ended. Returns the messages that it handled. */
  readonly finish: () => Promise<Input[]>;
};

/** `first` is the input that the turn is for. `isOpen` says whether its result can still change. */
export function createSteering(context: TurnContext, driver: Driver, first: Input, isOpen: () => boolean): Steering {
  const { queue, launch, transcript, timings, session } = context;
  const injected = new Map<string, { readonly input: Input; readonly wasHandled: () => boolean }>();
  let sending: Promise<void> | undefined;
  let isClosed = launch.persona.steer === false;

  // The final text goes to everyone whose message the turn handled, so it must not reach a new audience.
  const mayJoin = (input: Input): boolean =>
    traitsOf(input).mayShareTurn &&
    input.files === undefined &&
    input.request?.channel === first.request?.channel &&
    (input.from === first.from || input.from === `${session.me.principal.owner}.cli`);
  const send = async (input: Input, steer: NonNullable<Driver["steer"]>): Promise<void> => {
    // If it needs a turn of its own after all, even after a crash, that prompt says that it is a retry.
    const before = queue.failures(input);
    queue.setFailures(input, before ?? 0);
    const steered = await steer(
      writePrompt([{ heading: Heading.Steering, messages: [input.message] }], readerOf(context, driver)),
    );
    // Later messages wait too, so that they keep their order.
    if (typeof steered === "string") isClosed = true;
    if (steered === "refused" && sending !== undefined) queue.setFailures(input, before);
    if (typeof steered === "string") return;
    injected.set(input.key, { input, wasHandled: steered.wasHandled });
    transcript.add("runner", "Added a person's message to the running turn");
    for (const entry of entriesOf(input.message)) transcript.add("prompt", entry);
  };
  const offer = (): void => {
    if (driver.steer === undefined || isClosed || sending !== undefined || !isOpen()) return;
    const next = queue
      .all()
      .find(
        (input) =>
          input.kind === "request" &&
          isFromPerson(input) &&
          input.thread === first.thread &&
          input.key !== first.key &&
          !injected.has(input.key),
      );
    if (next === undefined || !mayJoin(next)) return;
    sending = send(next, driver.steer).finally(() => {
      sending = undefined;
      offer();
    });
  };
  return {
    offer,
    finish: async () => {
      isClosed = true;
      if (sending !== undefined) await waitAtMost(sending, timings.cancelMs);
      sending = undefined;
      return [...injected.values()].filter(({ wasHandled }) => wasHandled()).map(({ input }) => input);
    },
  };
}
