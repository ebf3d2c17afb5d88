/** Opens a caller's session through the exchange's route for secrets, which needs no access secret. */
import { brokersAt } from "../../shared/core/broker/connection/addresses.ts";
import { markDelegated } from "../../shared/core/broker/permission-violations.ts";
import { type CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { RESTART_MS } from "../../shared/endpoints/client/restart-wait.ts";
import type { ExchangeAt } from "../../shared/identity/client/exchange.ts";
import type { SessionEvent } from "../../shared/messaging/client/events.ts";
import { connectionOf } from "../../shared/sdk/session/connection-of.ts";
import { connect } from "../../shared/sdk/session/session.ts";
import type { SignIn } from "./sessions.ts";

type Place = { readonly space: string; readonly servers: readonly string[]; readonly exchange: () => ExchangeAt };

/** It waits while the auth service or the broker restarts, but not for a rate limit. */
export function signInAt({ space, servers, exchange }: Place): SignIn {
  return async (bearer) => {
    const giveUp = new AbortController();
    const timer = setTimeout(() => giveUp.abort(), RESTART_MS);
    let isOpen = false;
    let lastError: CotalError | undefined;
    const onEvent = (event: SessionEvent): void => {
      if (isOpen || event.type !== "retrying") return;
      lastError = event.error ?? lastError;
      if (event.error?.code === ErrorCode.ResourceExhausted) giveUp.abort();
    };
    try {
      const session = await connect({
        ...brokersAt(servers.join(",")),
        space,
        credentials: { kind: "agent", space, ...bearer, exchange },
        presence: false,
        signal: giveUp.signal,
        onEvent,
      });
      isOpen = true;
      markDelegated(connectionOf(session));
      return session;
    } catch (thrown) {
      throw giveUp.signal.aborted ? (lastError ?? thrown) : thrown;
    } finally {
      clearTimeout(timer);
    }
  };
}
