/**
 * Sets and reads the console's cookies. Values are URL-safe secrets, so they need no encoding. Names include the port,
 * so that two consoles on one host can coexist.
 */
import type { FastifyReply, FastifyRequest } from "fastify";

/** `state` and `failure` are `Lax` because they are used during the redirect from the identity provider. */
const SAME_SITE = { session: "Strict", state: "Lax", failure: "Lax" } as const;
type Kind = keyof typeof SAME_SITE;

const isSecure = (origin: string): boolean => origin.startsWith("https:");
const nameOf = (origin: string, kind: Kind): string =>
  `${isSecure(origin) ? "__Host-" : ""}cotal-${kind}${new URL(origin).port}`;

export function setCookie(reply: FastifyReply, origin: string, kind: Kind, value: string): void {
  const attributes = `Path=/; HttpOnly; SameSite=${SAME_SITE[kind]}${isSecure(origin) ? "; Secure" : ""}`;
  reply.header("set-cookie", `${nameOf(origin, kind)}=${value}; ${attributes}`);
}

export function readCookie({ headers }: FastifyRequest, origin: string, kind: Kind): string {
  const prefix = `${nameOf(origin, kind)}=`;
  return (
    headers.cookie
      ?.split(/; */)
      .find((pair) => pair.startsWith(prefix))
      ?.slice(prefix.length) ?? ""
  );
}
