/** Chat session dependencies on an in-memory ledger. Pages are in write order, as on the broker. */
import { createHash } from "node:crypto";
import type { ChatDeps } from "../../../services/auth/authority/chat/dependencies.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { chatKey } from "../../../shared/identity/rows/chat-sessions.ts";
import { NOW_MS, type TestAuthorityDeps, memoryAuthorityDeps } from "./authority-dependencies.ts";

export type TestChatDeps = ChatDeps & Pick<TestAuthorityDeps, "made" | "removed">;

export function memoryChatDeps(ledger: LedgerStore, over: Partial<ChatDeps> = {}): TestChatDeps {
  return { ...memoryAuthorityDeps(ledger, over), slotsPerOwner: 8, holderPage: memoryHolderPage(ledger), ...over };
}

export function memoryHolderPage(ledger: Pick<LedgerStore, "keys" | "read">): ChatDeps["holderPage"] {
  return async (fromSeq, limit) => {
    const keys = await ledger.keys("auth", chatKey.allHolders.replace(">", "*"));
    const rows = await Promise.all(
      keys.map(async (key) => {
        const row = await ledger.read("auth", key);
        return row.kind === "value" ? [{ key, seq: row.revision, timeMs: NOW_MS, value: row.value }] : [];
      }),
    );
    const after = rows
      .flat()
      .filter(({ seq }) => seq >= fromSeq)
      .toSorted((a, b) => a.seq - b.seq);
    const page = after.slice(0, limit);
    // A full page does not reveal whether more rows follow.
    const last = page.at(-1);
    return page.length < limit || last === undefined ? { rows: page } : { rows: page, cursor: last.seq + 1 };
  };
}

export const hashOf = (secret: string): string => createHash("sha256").update(secret).digest("hex");
