/** The addresses and labels of threads. */
import type { Me } from "../data/api.ts";
import { pathOf } from "../data/router.ts";
import { shortId } from "../ui/format.ts";
import type { Recipient, ThreadRef } from "./threads.ts";

export const threadPath = ({ kind, to, name }: ThreadRef): string =>
  `${pathOf("conversations", kind, to)}?thread=${encodeURIComponent(name)}`;

/** `id` is that of a request, or of a message that an expired request has left. */
export const pathInThread = (thread: ThreadRef, id: string): string =>
  `${threadPath(thread)}&at=${encodeURIComponent(id)}`;

export const recipientOf = ({ kind, to }: Recipient, me: Me): string =>
  kind === "role" ? `role ${to}` : `@${shortId(to, me)}`;
