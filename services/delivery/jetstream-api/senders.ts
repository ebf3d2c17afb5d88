/**
 * Finds out who sent a request. Its subject names nobody, and any client can name any reply subject.
 *
 * The broker sends a copy of each request to the store account, with the sender's identity but without the reply
 * subject. A request belongs to the owner of its reply inbox only if that owner has just sent the same subject and body.
 * So a forged reply subject gets no answer, and flood limits are charged to the true sender.
 */
import type { Msg } from "@nats-io/transport-node";
import { LRUCache } from "lru-cache";
import type { Bucket } from "../../../shared/core/broker/storage/bucket.ts";
import { inboxOf } from "../../../shared/core/contract/broker-subjects.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { CONN_ID } from "../../../shared/core/contract/grammar.ts";
import { type Principal, parseDotForm } from "../../../shared/core/contract/principals.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { requestInfoOf } from "../connections/request-info.ts";

export type Sender = {
  readonly principal: Principal;
  /** Unknown for a client that signed in with a plain nonce. */
  readonly uid: string | undefined;
  /** The prefixes of its reply inboxes. */
  readonly inboxes: readonly string[];
};

export type Senders = {
  /** Takes a request's copy from the store account. */
  readonly record: (copy: Msg, sender: Sender) => void;
  /** Calls back when the request's copy has arrived. It never does for a forged reply subject. */
  readonly identify: (request: Msg, inbox: string, onSender: (sender: Sender) => void) => void;
};

export const MAX_REQUEST_BYTES = 16 * 1024;

/** The request and its copy take different connections, so either may come first, by up to this long. */
const MATCH_MS = 5000;
const MAX_CHARACTERS = 8 * 1024 * 1024;
/** Roughly what an entry costs besides its key. */
const ENTRY_SIZE = 256;
const MAX_WAITING_PER_KEY = 1024;

/** A body over the limit is refused whatever it contains, so its start is enough. */
const keyOf = (inbox: string, { subject, data }: Msg): string =>
  `${inbox} ${subject} ${Buffer.from(data.subarray(0, MAX_REQUEST_BYTES)).toString("latin1")}`;

export function createSenders(): Senders {
  const limits = { maxSize: MAX_CHARACTERS, ttl: MATCH_MS };
  const known = new LRUCache<string, Sender>(limits);
  const waiting = new LRUCache<string, ((sender: Sender) => void)[]>(limits);
  return {
    record: (copy, sender) => {
      for (const key of sender.inboxes.map((inbox) => keyOf(inbox, copy))) {
        known.set(key, sender, { size: key.length + ENTRY_SIZE });
        const callbacks = waiting.get(key) ?? [];
        waiting.delete(key);
        for (const onSender of callbacks) onSender(sender);
      }
    },
    identify: (request, inbox, onSender) => {
      const key = keyOf(inbox, request);
      const sender = known.get(key);
      if (sender !== undefined) return onSender(sender);
      // Keep the newest, so that forged requests cannot keep the true one out.
      const callbacks = [...(waiting.get(key) ?? []).slice(1 - MAX_WAITING_PER_KEY), onSender];
      waiting.set(key, callbacks, { size: callbacks.length * (key.length + ENTRY_SIZE) });
    },
  };
}

/** Reads the sender of a request's copy. */
export function senderOf(copy: Msg): Sender | undefined {
  const info = requestInfoOf(copy);
  const principal = parseDotForm(info?.principal ?? "");
  if (info === undefined || principal === undefined) return undefined;
  const { jwt, user = "", name = "", tags } = info;
  // The auth service admits a client only under the id of its inbox. A static credential's name proves nothing.
  if (jwt === undefined) {
    return { principal, uid: CONN_ID.test(name) ? name.split("_")[0] : undefined, inboxes: [inboxOf(name)] };
  }
  const [uid, nonce] = ["uid:", "inbox:"].map((tag) => tags.find((one) => one.startsWith(tag))?.slice(tag.length));
  return uid === undefined ? undefined : { principal, uid, inboxes: [user, `${uid}_${nonce}`].map(inboxOf) };
}

/** An actor has one lifecycle at a time, and the connections of the last are closed before the next one starts. */
export async function currentUid(acl: Bucket, principal: Principal): Promise<string> {
  const uids: string[] = [];
  for await (const { kind, key } of acl.rows({ filter: ledgerKey.acl(principal, "*"), limit: 100, via: "leader" })) {
    if (kind === "value") uids.push(key.slice(key.lastIndexOf(".") + 1));
  }
  const [uid] = uids;
  if (uid !== undefined && uids.length === 1) return uid;
  throw notExecuted(ErrorCode.Unavailable, "this actor is being retired or replaced", "sign in again");
}
