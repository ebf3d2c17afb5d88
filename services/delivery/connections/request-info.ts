/** Reads the description of a message's sender that the broker adds at an account import with `share`. */
import type { Msg } from "@nats-io/transport-node";
import { z } from "zod";
import { nameOf } from "../../../shared/core/broker/cluster/connection-pages.ts";
import { headerTextOf } from "../../../shared/core/broker/headers.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";

const RequestInfo = z.object({
  id: z.number(),
  /** The public key of a static credential, or the name in a JWT from the auth callout. */
  user: z.string().optional(),
  /** Only for a static credential. */
  jwt: z.string().optional(),
  tags: z.array(z.string()).default([]),
  /** The connection's name, which the client chooses. */
  name: z.string().optional(),
});

/** `principal` is `owner.actor`. */
export type RequestInfo = z.infer<typeof RequestInfo> & { readonly principal: string | undefined };

/** The broker's value starts like this, and cannot contain it again, because JSON escapes quotes in strings. */
const VALUE_START = '{"start":"';
const START = `${Header.RequestInfo}: ${VALUE_START}`;

/** A client can send this header too, or malformed headers. The broker appends its own, so only the last one counts. */
export function requestInfoOf(message: Msg): RequestInfo | undefined {
  const text = headerTextOf(message);
  const at = text.lastIndexOf(START);
  if (at < 0) return undefined;
  const info = RequestInfo.safeParse(parseJson(text.slice(at + START.length - VALUE_START.length))).data;
  return info && { ...info, principal: nameOf({ cid: info.id, authorized_user: info.user, jwt: info.jwt }) };
}
