/** The value with which an A2A server's call to a publication becomes a child of the request that the server works on. */
import { RequestRef } from "../../requests/contract/requests.ts";

/** The message of a request, as `session.request` takes it for `parent`. */
export type ParentMessage = { readonly id: string; readonly from: { readonly id: string } };

/** A key of an A2A message's metadata. Its value is opaque to servers. */
export const A2A_PARENT_KEY = "ai.cotal.parent";

export const encodeParent = ({ id, from }: ParentMessage): string => `${from.id}/${id}`;

/** Returns undefined if the value is malformed. */
export function decodeParent(value: unknown): ParentMessage | undefined {
  const [sender, messageId, extra] = typeof value === "string" ? value.split("/", 3) : [];
  const ref = extra === undefined ? RequestRef.safeParse({ sender, messageId }).data : undefined;
  return ref && { id: ref.messageId, from: { id: ref.sender } };
}
