/**
 * The token exchange route for managed agents. Agents are not given the access secret, because it would let them sign
 * in as the development issuer's user. This route therefore does not require it, and applies the public listener's
 * rules even on loopback.
 */
import { AGENT_PATH_PREFIX, ExchangePath } from "../../../shared/identity/contract/exchange.ts";
import { ListenerKind } from "../../../shared/endpoints/contract/wire/views.ts";
import { invalidRequest, isAgentRequest } from "./exchange-request.ts";
import type { Exchange } from "./exchange.ts";
import type { HttpRoute } from "./http.ts";

const NOT_AN_AGENT = invalidRequest(
  "malformed",
  "this route accepts only the secret of a managed agent",
  `send an ID token to ${ExchangePath.Exchange}`,
).answer;

export function agentRoute(exchange: Exchange): HttpRoute {
  return {
    method: "POST",
    path: `${AGENT_PATH_PREFIX}${ExchangePath.Exchange}`,
    guarded: false,
    handle: (body, peer) =>
      isAgentRequest(body) ? exchange(body, { ...peer, listener: ListenerKind.Public }) : NOT_AN_AGENT,
  };
}
