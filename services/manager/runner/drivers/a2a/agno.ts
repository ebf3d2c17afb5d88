/**
 * Adapts to Agno's server. Its card names the route for streams, and each other method has a route of its own. Its
 * tasks cannot be read with standard requests, and it sends the complete task after the final status.
 */
import type { AgentInterface } from "@a2a-js/sdk";

const STREAM_ROUTE = /\/v1\/message:stream$/;

export const isAgnoInterface = ({ url, protocolBinding }: AgentInterface): boolean =>
  protocolBinding === "JSONRPC" && STREAM_ROUTE.test(url);

export function withAgnoRoutes(send: typeof fetch): typeof fetch {
  return (input, init) => {
    const url = input instanceof Request ? input.url : input.toString();
    const { method } = JSON.parse(typeof init?.body === "string" ? init.body : "{}") as { method?: string };
    return send(method === "tasks/cancel" ? url.replace(STREAM_ROUTE, "/v1/tasks:cancel") : url, init);
  };
}
