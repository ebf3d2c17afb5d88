/** Catches the errors that a program may handle. */
import { type Eventual, after, recover } from "./eventual.ts";
import {
  type Context,
  Fault,
  ProgramError,
  type ValueRecord,
  errorTypeOf,
  getterOf,
  isExtended,
  isFatal,
  isRecord,
  markAsError,
  own,
} from "./values.ts";

/** What catching an exception costs in the run's computation budget. A simple statement costs 1. */
const EXCEPTION_UNITS = 16;

/** Runs `handle` if the body throws something that a program may catch. */
export function catchable<T>(
  body: () => Eventual<T>,
  handle: (error: ProgramError) => Eventual<T>,
  context: Context,
): Eventual<T> {
  const unlessFatal = (error: ProgramError): Eventual<T> => {
    if (isFatal(error, context)) throw error;
    const caught = error instanceof Fault && isExtended(context) ? writable(error, context) : error;
    return asHandler(() => handle(caught), context);
  };
  return intercept(body, unlessFatal, context);
}

/** Marks the steps of a `catch` or `finally` block. If the block throws, `intercept` removes the mark. */
export function asHandler<T>(block: () => Eventual<T>, context: Context): Eventual<T> {
  const { inHandler = false } = context;
  context.inHandler = true;
  return after(block(), (result) => {
    context.inHandler = inHandler;
    return result;
  });
}

/** As in JavaScript, a handler may change the error, for example to extend its message. */
function writable({ value, at, fix }: Fault, context: Context): ProgramError {
  const copy = markAsError(own({ ...(value as ValueRecord) }, context), errorTypeOf(value) ?? "Error");
  return Object.assign(new ProgramError(copy), { at, fix });
}

/** Implements `finally`. A result of `block`, or its error, replaces the body's outcome unless that is fatal. */
export function withFinally<T>(
  body: () => Eventual<T>,
  block: () => Eventual<T | undefined>,
  context: Context,
): Eventual<T> {
  const cleanUp = (): Eventual<T | undefined> => asHandler(block, context);
  const attempt = (run: typeof cleanUp) => intercept<T | ProgramError | undefined>(run, (error) => error, context);
  return after(attempt(body), (outcome) => {
    if (outcome instanceof ProgramError && isFatal(outcome, context)) {
      context.fatal = outcome;
      return after(attempt(cleanUp), (): never => {
        throw outcome;
      });
    }
    return after(cleanUp(), (result) => {
      if (result !== undefined) return result;
      if (outcome instanceof ProgramError) throw outcome;
      return outcome as T;
    });
  });
}

/** A `Halt` or a cancellation passes through. */
function intercept<T>(
  body: () => Eventual<T>,
  handle: (error: ProgramError) => Eventual<T>,
  context: Context,
): Eventual<T> {
  const { calls, inHandler = false } = context;
  return recover(body, (thrown) => {
    if (!(thrown instanceof ProgramError)) throw thrown;
    thrown.at ??= context.at;
    // Restore the call depth to what it was when the body began.
    context.calls = calls;
    context.inHandler = inHandler;
    context.meter.spend(EXCEPTION_UNITS);
    // The engine's error messages are not charged to the run's memory when they are created. The program can now
    // keep this one, so charge it here.
    const message = isRecord(thrown.value) && !getterOf(thrown.value, "message") ? thrown.value["message"] : undefined;
    if (typeof message === "string") context.meter.allocateString(message.length);
    return handle(thrown);
  });
}
