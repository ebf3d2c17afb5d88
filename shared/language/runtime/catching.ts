/** Catches the errors that a program may handle. */
import { type Eventual, recover } from "./eventual.ts";
import { type Context, ProgramError, isRecord } from "./values.ts";

/** What catching an exception costs in the run's computation budget. A simple statement costs 1. */
const EXCEPTION_UNITS = 16;

/** Runs `handle` if the body throws something that a program may catch. A `Halt` or a cancellation passes through. */
export function catchable<T>(
  body: () => Eventual<T>,
  handle: (error: ProgramError) => Eventual<T>,
  context: Context,
): Eventual<T> {
  const { calls } = context;
  return recover(body, (thrown) => {
    if (!(thrown instanceof ProgramError)) throw thrown;
    thrown.at ??= context.at;
    // Restore the call depth to what it was when the body began.
    context.calls = calls;
    context.meter.spend(EXCEPTION_UNITS);
    // The engine's error messages are not charged to the run's memory when they are created. The program can now
    // keep this one, so charge it here.
    const message = isRecord(thrown.value) ? thrown.value["message"] : undefined;
    if (typeof message === "string") context.meter.allocateString(message.length);
    return handle(thrown);
  });
}
