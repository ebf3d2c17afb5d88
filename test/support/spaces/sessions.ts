/** Opens SDK sessions for tests, records their events and closes them afterwards. */
import { type Session, type SessionEvent, type SessionOptions, connect } from "../../../shared/sdk/index.ts";
import type { InboxItem } from "../../../shared/sdk/index.ts";
import type { MintOptions, Minted } from "./clients.ts";

export type TestSession = Session & { readonly seenEvents: readonly SessionEvent[] };

export type Sessions = {
  /** A session of an open space. */
  readonly open: (actor: string, more?: Partial<SessionOptions>) => Promise<TestSession>;
  /** A session with a credential that is minted for it. */
  readonly minted: (mint: MintOptions, more?: Partial<SessionOptions>) => Promise<TestSession>;
  /** A session with custom options. */
  readonly own: (options: Omit<SessionOptions, "servers">) => Promise<TestSession>;
  readonly closeAll: () => Promise<void>;
};

type Target = {
  readonly servers: readonly string[];
  readonly spaces: readonly string[];
  readonly mint: (options: MintOptions) => Promise<Minted>;
};

export function sessionsOf(space: Target): Sessions {
  const all: Session[] = [];
  const start = async (options: Omit<SessionOptions, "servers">): Promise<TestSession> => {
    const seenEvents: SessionEvent[] = [];
    const session = await connect({
      servers: [...space.servers],
      reconnect: { kind: "endless", baseMs: 50, capMs: 250 },
      ...options,
      onEvent: (event) => {
        seenEvents.push(event);
        options.onEvent?.(event);
      },
    });
    all.push(session);
    return Object.assign(session, { seenEvents });
  };
  return {
    open: (actor, more = {}) =>
      start({ space: space.spaces[0] ?? "main", credentials: { kind: "open", actor }, ...more }),
    minted: async (mint, more = {}) => {
      const { text } = await space.mint(mint);
      return start({ credentials: { kind: "static", text }, ...more });
    },
    own: start,
    closeAll: async () => {
      await Promise.all(all.map((session) => session.close()));
    },
  };
}

/** Reads and acknowledges the given number of items. Only the test timeout limits the wait. */
export async function take(session: Session, count: number): Promise<InboxItem[]> {
  const items: InboxItem[] = [];
  const inbox = session.inbox();
  while (items.length < count) {
    const next = await inbox.next();
    if (next.done === true) throw new Error(`the inbox ended after ${items.length} items`);
    next.value.ack();
    items.push(next.value);
  }
  await inbox.return?.();
  return items;
}

export const texts = (items: readonly InboxItem[]): string[] => items.map((item) => item.text);
