/** Helpers for asserting that a call fails with a `CotalError`. */
import { CotalError } from "../../shared/core/contract/errors.ts";

/** Returns the `CotalError` that the call must throw. */
export function refusal(call: () => unknown): CotalError {
  try {
    call();
  } catch (thrown) {
    if (thrown instanceof CotalError) return thrown;
    throw new Error("what was thrown is no CotalError", { cause: thrown });
  }
  throw new Error("nothing was thrown");
}

/** The same for a promise, which has to reject with a `CotalError`. */
export async function failure(pending: Promise<unknown>): Promise<CotalError> {
  try {
    await pending;
  } catch (thrown) {
    if (thrown instanceof CotalError) return thrown;
    throw new Error("what it rejected with is no CotalError", { cause: thrown });
  }
  throw new Error("it did not reject");
}
