/**
 * Splits the work of a built-in into slices, so that a large value in one run does not hold up the host's other runs.
 *
 * Invariant: pausing costs nothing and changes no result. No other branch can change a value that this one can read.
 */
import { type Eventual, iterate } from "./eventual.ts";
import type { Meter } from "./meter.ts";

type Metered = { readonly meter: Meter };

/** A computation that yields nothing wherever it may be paused, and a promise to wait for it (see `awaited`). */
export type Work<T> = Generator<Promise<unknown> | undefined, T, unknown>;

/** Like `await`, inside `Work`. */
export function* awaited<T>(value: Eventual<T>): Work<T> {
  return value instanceof Promise ? ((yield value) as T) : value;
}

/** Returns a promise only if the work had to pause or wait. */
export function paced<T>(work: Work<T>, { meter }: Metered): Eventual<T> {
  const advance = (first: ReturnType<typeof work.next>): Eventual<T> => {
    let next = first;
    while (!next.done && next.value === undefined && !meter.isDue()) next = work.next();
    if (next.done) return next.value;
    return (next.value ?? meter.pause("first")).then(
      (value) => advance(work.next(value)),
      (error: unknown) => advance(work.throw(error)),
    );
  };
  return advance(work.next());
}

/** For a caller that cannot wait. The work must not call the program. */
export function atOnce<T>(work: Work<T>): T {
  for (let next = work.next(); ; next = work.next()) {
    if (next.done) return next.value;
    if (next.value !== undefined) throw new Error("cannot wait here");
  }
}

/** Like `iterate`, with pauses. */
export function each<R>(
  range: { readonly length: number },
  { meter }: Metered,
  visit: (index: number) => Eventual<R | undefined>,
): Eventual<R | undefined> {
  return iterate(range, (index) => (meter.isDue() ? meter.pause("first").then(() => visit(index)) : visit(index)));
}
