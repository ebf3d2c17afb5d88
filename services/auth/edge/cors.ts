/** Lets web pages from the listed origins call the public exchange. They authenticate in the body, never by cookie. */
import type { FastifyReply, FastifyRequest } from "fastify";
import { corsHeaders } from "../../../shared/identity/contract/web-origins.ts";

/** Returns false for a request from an origin that is not listed. For a listed one, sets the reply's CORS headers. */
export function admitOrigin(request: FastifyRequest, reply: FastifyReply, origins: readonly string[]): boolean {
  const { origin } = request.headers;
  if (origin === undefined) return true;
  if (!origins.includes(origin)) return false;
  reply.headers(corsHeaders(origin, isPreflight(request)));
  return true;
}

export const isPreflight = ({ method, headers }: FastifyRequest): boolean =>
  method === "OPTIONS" && headers.origin !== undefined;
