/** Tells a programmer that role requests can finish out of order. */
import { emitWarning } from "../../../core/process-warning.ts";
import type { Handler } from "./inbox.ts";

/** Prints a process warning the first time that the handler has two role requests at once. */
export function warningOfOverlap(handler: Handler): Handler {
  let running = 0;
  let hasWarned = false;
  return async (item) => {
    if (item.kind !== "ask" || hasWarned) return handler(item);
    if (running > 0) {
      hasWarned = true;
      emitWarning("onItem is handling several role requests at once, so they can finish out of order", {
        code: "COTAL_ROLE_ORDER",
        detail:
          "To handle them in order, pass limits: { roleHeld: 1 } to connect(). To accept this, set roleHeld to your concurrency.",
      });
    }
    running += 1;
    try {
      return await handler(item);
    } finally {
      running -= 1;
    }
  };
}
