/** Passes a retired agent's requests to other holders of its role, or tells their senders that it will not answer. */
import { join } from "node:path";
import { pause, waitAtMost } from "../../../../shared/core/async/wait.ts";
import { managedAgent } from "../../../../shared/identity/client/managed-agent.ts";
import { connect } from "../../../../shared/sdk/session/session.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import { isConcrete } from "../../../../shared/core/contract/channels.ts";
import { handBack } from "../../../../shared/requests/client/hand-back.ts";
import { leaveRole } from "../../../../shared/sdk/session/role-controls.ts";
import { AgentFile } from "../files.ts";
import { readInbox } from "./intake.ts";
import { keyOf } from "./message-key.ts";
import { isRequest, mayBeHandedOver } from "../work/waiting.ts";
import { traitsOf } from "../work/work.ts";
import { requestOf, sendNotice, sendRefusal } from "../work/replies.ts";
import { type Child, type Parent, type Request, type Store, openStore } from "../store.ts";

/** The inbox counts as empty after this long without a message. */
const SILENCE_MS = 400;
const MAX_READ_MS = 3000;
const CONNECT_MS = 5000;
const MAX_UNJOINED_POSTS = 500;

export type Retirement = {
  readonly why?: string | undefined;
  /** For an agent that never started: the channels in which it may have been mentioned before it could join them. */
  readonly unjoined?: { readonly channels: readonly string[]; readonly sinceMs: number } | undefined;
};

/**
 * Declines the requests that wait for peers and the messages that the runner saved as unread, then those still in the
 * inbox. Role requests (`ask`) that have not had a turn stay for other holders, and tracked ones move to them if they can.
 * Best effort: retirement goes ahead even if a sender cannot be told.
 */
export async function declineUnreadMessages(session: Session, store: Store, cause: Retirement = {}): Promise<void> {
  const { state, save } = store;
  const { why = "it was retired", unjoined } = cause;
  const notified = new Set(state.handled);
  const sends: Promise<void>[] = [];
  const decline = (request: Request, tellSender: () => Promise<void>): void =>
    void sends.push(
      mustTellSender(session, request)
        .then((must) => (must ? tellSender() : undefined))
        .catch(ignore),
    );
  const notifySender = (key: string, request: Request | undefined): void => {
    if (request !== undefined && !notified.has(key)) decline(request, () => sendRefusal(session, request, why));
    notified.add(key);
  };
  const parents = state.parents.splice(0);
  for (const { request, hasWaited } of parents) {
    const notice = `stopped while it waited for its peers, who may have done part of the work: ${why}`;
    if (hasWaited === true && request !== undefined) decline(request, () => sendNotice(session, request, notice));
  }
  for (const { key, request, replyFor } of state.unread.splice(0))
    if (replyFor === undefined) notifySender(key, request);
  const cancel = async (parent: Parent, child: Child): Promise<void> => {
    if (!(await mayBeHandedOver(session, parent, child))) await session.requests.get(child.id).cancel();
  };
  for (const parent of parents) {
    const open = parent.children.filter((child) => child.isAwaited && isRequest(child));
    sends.push(...open.map((child) => waitAtMost(cancel(parent, child).catch(ignore), MAX_READ_MS)));
  }
  for (const channel of unjoined?.channels.filter(isConcrete) ?? []) {
    const range = { sinceMs: unjoined?.sinceMs ?? 0, limit: MAX_UNJOINED_POSTS };
    const posts = await session.history(channel, range).catch(() => []);
    for (const post of posts) notifySender(keyOf(post), requestOf(post, session.me));
  }
  let isSilent = false;
  const stopReading = readInbox(
    session,
    (item) => {
      if (item.kind === "ask") return item.nak(0);
      isSilent = false;
      notifySender(keyOf(item), requestOf(item, session.me));
      item.ack();
    },
    ignore,
  );
  for (let waited = 0; !isSilent && waited < MAX_READ_MS; waited += SILENCE_MS) {
    isSilent = true;
    await pause(SILENCE_MS, undefined);
  }
  stopReading();
  await Promise.all(sends);
  state.handled = [...notified];
  save();
}

/** The delivery service moves or fails a tracked request that it could not be asked about, once the agent is retired. */
async function mustTellSender(session: Session, request: Request): Promise<boolean> {
  const { id, from } = request;
  if (!traitsOf({ request }).isRecorded || session.me.role === undefined) return true;
  await leaveRole(session);
  return (await waitAtMost(handBack(session.call, { id, from: { id: from } }), MAX_READ_MS)) === "kept";
}

const ignore = (): void => undefined;

/**
 * Runs `declineUnreadMessages` on a new session, for an agent whose runner is gone or was never ready. Call it before revoking the
 * agent's credential, which the session uses.
 */
export async function notifyRetired(dir: string, cause?: Retirement): Promise<void> {
  const options = managedAgent(join(dir, AgentFile.Access));
  const session = await connect({ ...options, presence: false, signal: AbortSignal.timeout(CONNECT_MS) });
  try {
    await declineUnreadMessages(session, openStore(dir), cause);
  } finally {
    await session.close();
  }
}
