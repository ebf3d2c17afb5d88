/** Passes an HTTP request on to a space's token exchange, or refuses it in the exchange's format. */
import { type IncomingMessage, type RequestOptions, type ServerResponse, request as httpRequest } from "node:http";
import { pipeline } from "node:stream";
import { toCotalError } from "../../shared/core/contract/errors.ts";

export function forwardRequest(
  request: IncomingMessage,
  response: ServerResponse,
  url: string,
  options: Pick<RequestOptions, "path" | "headers">,
): void {
  const upstream = httpRequest(url, { ...options, method: request.method, agent: false }, (reply) => {
    pipeline(reply, response.writeHead(reply.statusCode ?? 502, reply.headers), () => undefined);
  });
  // Clients treat a closed connection as an exchange that is down.
  upstream.on("error", () => response.writableEnded || response.destroy());
  response.on("close", () => upstream.destroy());
  request.pipe(upstream);
}

export function refuse(response: ServerResponse, thrown: unknown, status = 503): void {
  const { code, message: error, next, outcome } = toCotalError(thrown);
  response
    .writeHead(status, { "content-type": "application/json" })
    .end(JSON.stringify({ code, error, next, outcome }));
}
