/** What every running fixture has: a temporary directory, and one stack of clean-ups that features add to. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { recordState } from "../harness/printed.ts";

export type Fixture = {
  /** A temporary directory for the test's own files. */
  readonly root: string;
  /** The state directory. */
  readonly state: string;
  /** Adds a clean-up. `stop` runs the newest first. */
  readonly defer: (cleanUp: () => unknown) => void;
  /** Runs every clean-up, even if one fails, and removes the directories. Later calls do nothing. */
  readonly stop: () => Promise<void>;
};

/** Given a state directory, the fixture takes it over, and it is also the root. */
export function createFixture(existing?: string): Fixture {
  const root = existing ?? mkdtempSync(join(tmpdir(), "cotal-space-"));
  const state = existing ?? join(root, "state");
  if (existing === undefined) mkdirSync(state, { mode: 0o700 });
  const stack = new AsyncDisposableStack();
  stack.defer(() => rmSync(root, { recursive: true, force: true, maxRetries: 3 }));
  stack.defer(() => recordState(state));
  return {
    root,
    state,
    defer: (cleanUp) =>
      stack.defer(async () => {
        await cleanUp();
      }),
    stop: () => stack.disposeAsync(),
  };
}

/** Returns the fixture with the fields that `addPart` returns. If that fails, the fixture is stopped. */
export async function extend<Base extends Fixture, Part>(
  fixture: Base,
  addPart: (fixture: Base) => Promise<Part>,
): Promise<Omit<Base, keyof Part> & Part> {
  try {
    return { ...fixture, ...(await addPart(fixture)) };
  } catch (error) {
    await fixture.stop();
    throw error;
  }
}

/** Returns a function that registers a value. At this place in the stack, all such values are closed in parallel. */
export function deferGroup<T>({ defer }: Fixture, close: (value: T) => Promise<unknown>): (value: T) => T {
  const values: T[] = [];
  defer(() => Promise.all(values.map(close)));
  return (value) => {
    values.push(value);
    return value;
  };
}
