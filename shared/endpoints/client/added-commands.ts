/** Lets a signed-in session call a command that was added to a service after the session had logged in. */
import { waitAtMost } from "../../core/async/wait.ts";
import { DESCRIBE, isCoreEndpoint } from "../contract/wire/grammar.ts";
import { isDeniedByBroker } from "./call-errors.ts";
import type { RequestTransport } from "./transport.ts";

/**
 * A login has permissions only for the commands that were registered then. If the broker denies a command that `describe`
 * has listed for this caller, the returned transport logs in again and sends the request once more.
 */
export function withAddedCommands(transport: RequestTransport, refreshLogin: () => Promise<boolean>): RequestTransport {
  const ask: RequestTransport["ask"] = (request, deadlineMs) => {
    const endsAt = performance.now() + deadlineMs;
    return transport.ask(request, deadlineMs).catch(async (error: unknown) => {
      const { endpoint, command } = request.address;
      if (!isDeniedByBroker(error) || isCoreEndpoint(endpoint) || command === DESCRIBE) throw error;
      const isRefreshed = await waitAtMost(refreshLogin(), deadlineMs);
      const leftMs = Math.floor(endsAt - performance.now());
      if (isRefreshed !== true || leftMs < 1) throw error;
      return transport.ask(request, leftMs);
    });
  };
  return { ...transport, ask };
}
