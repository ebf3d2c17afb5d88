/** Lets web pages from the listed origins call the public exchange. They authenticate in the body, never by cookie. */
import type { FastifyReply, FastifyRequest } from "fastify";

const PREFLIGHT_HEADERS = {
  "access-control-allow-methods": "GET, POST",
  "access-control-allow-headers": "content-type",
  "access-control-max-age": "600",
};

/** Returns false for a request from an origin that is not listed. For a listed one, sets the reply's CORS headers. */
export function admitOrigin(request: FastifyRequest, reply: FastifyReply, origins: readonly string[]): boolean {
  const { origin } = request.headers;
  if (origin === undefined) return true;
  if (!origins.includes(origin)) return false;
  reply.headers({
    "access-control-allow-origin": origin,
    "access-control-expose-headers": "date, retry-after",
    vary: "origin",
    ...(isPreflight(request) && PREFLIGHT_HEADERS),
  });
  return true;
}

export const isPreflight = ({ method, headers }: FastifyRequest): boolean =>
  method === "OPTIONS" && headers.origin !== undefined;
