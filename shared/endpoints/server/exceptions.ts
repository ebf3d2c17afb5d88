/** Keeps the exceptions of an application's code from its callers, because their text can contain secrets. */
import { inspect } from "node:util";
import { CotalError, ErrorCode, toCotalError } from "../../core/contract/errors.ts";

/** Returns the error to send to the caller for something that was thrown while a request was handled. */
export type CallerErrorOf = (thrown: unknown, command: string, requestId: string) => CotalError;

/** A `CotalError` is meant for the caller. Anything else goes to `report`, by default to standard error. */
export function hidingExceptions(report: (error: CotalError) => void = printError): CallerErrorOf {
  return (thrown, command, requestId) => {
    if (thrown instanceof CotalError) return thrown;
    const message = `${command} failed for the request ${requestId}: ${toCotalError(thrown).message}`;
    try {
      report(new CotalError(ErrorCode.Internal, message, { cause: thrown }));
    } catch (fault) {
      // The caller must still get its reply.
      printError(new CotalError(ErrorCode.Internal, `cannot report that ${message}`, { cause: fault }));
    }
    return new CotalError(ErrorCode.Internal, `${command} had an unexpected error in the request ${requestId}`, {
      next: "ask the endpoint's operator to search its log for this request",
    });
  };
}

function printError({ message, cause }: CotalError): void {
  process.stderr.write(`cotal: ${message}\n${inspect(cause)}\n`);
}
