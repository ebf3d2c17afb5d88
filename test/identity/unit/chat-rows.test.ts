/** Schemas and state transitions of chat session rows. */
import { describe, expect, test } from "vitest";
import {
  CHAT_FAMILIES,
  CHAT_PARENT,
  ChatEnd,
  ChatHolderRow,
  ChatOwnerRow,
  ChatSessionRow,
  END_EDGES,
  HOLDER_EDGES,
  MAX_CHAT_SLOTS,
  SESSION_EDGES,
  chatKey,
  mayMove,
} from "../../../shared/identity/rows/chat-sessions.ts";

const OWNER = `u_${"a".repeat(26)}`;
const UID = "abcdefghijklmnopqrstuvwxyz";
const HASH = "0f".repeat(32);
const DIGEST = `sha256:${HASH}`;
const ACTOR = `chat_${"b".repeat(26)}`;
const held = {
  v: 1,
  owner: OWNER,
  holderHash: HASH,
  actor: ACTOR,
  lifecycleUid: UID,
  requestDigest: DIGEST,
  exp: 1,
  at: 2,
};
const parent = { actor: CHAT_PARENT, lifecycleUid: UID, headRevision: 7, rowDigest: DIGEST };
const session = {
  v: 1,
  state: "active",
  owner: OWNER,
  actor: ACTOR,
  lifecycleUid: UID,
  holderHash: HASH,
  name: "Somebody (chat)",
  allowSubscribe: ["team.>"],
  allowPublish: [],
  parent,
  exp: 1,
  at: 2,
};

const ROWS = {
  "reserved holder": { schema: ChatHolderRow, row: { ...held, state: "reserved" } },
  "retired holder": { schema: ChatHolderRow, row: { ...held, state: "retired", end: "fenced" } },
  owner: { schema: ChatOwnerRow, row: { v: 1, owner: OWNER, slots: [{ holderHash: HASH, lifecycleUid: UID }] } },
  session: { schema: ChatSessionRow, row: session },
  "compacted session": { schema: ChatSessionRow, row: { v: 1, state: "compacted", lifecycleUid: UID, at: 1 } },
};

describe("W10.27 strict row schemas", () => {
  test.each(Object.entries(ROWS))("W10.27 %s", (_, { schema, row }) => {
    expect(schema.safeParse(row).success).toBe(true);
    expect(schema.safeParse({ ...row, extra: 1 }).success).toBe(false);
    for (const field of Object.keys(row)) {
      const without = Object.fromEntries(Object.entries(row).filter(([key]) => key !== field));
      expect({ field, ok: schema.safeParse(without).success }).toEqual({ field, ok: false });
      expect({ field, ok: schema.safeParse({ ...row, [field]: { x: 1 } }).success }).toEqual({ field, ok: false });
    }
  });

  test.each<[string, { safeParse: (value: unknown) => { success: boolean } }, unknown]>([
    ["a live holder with an end reason", ChatHolderRow, { ...held, state: "active", end: "fenced" }],
    ["a retired holder without an end reason", ChatHolderRow, { ...held, state: "retired" }],
    ["a holder whose actor is not a chat session", ChatHolderRow, { ...held, state: "active", actor: "alice" }],
    ["a holder whose owner is not a user", ChatHolderRow, { ...held, state: "active", owner: "local" }],
    ["an invalid hash", ChatHolderRow, { ...held, state: "active", holderHash: HASH.toUpperCase() }],
    [
      "a session whose parent is not the user's own actor",
      ChatSessionRow,
      { ...session, parent: { ...parent, actor: "x" } },
    ],
    ["a pin with an extra field", ChatSessionRow, { ...session, parent: { ...parent, more: 1 } }],
    ["a session with a role", ChatSessionRow, { ...session, role: "x" }],
    ["a session with capabilities", ChatSessionRow, { ...session, capabilities: [] }],
    ["a multi-line name", ChatSessionRow, { ...session, name: "a\nb" }],
    [
      "too many slots",
      ChatOwnerRow,
      { ...ROWS.owner.row, slots: Array.from({ length: MAX_CHAT_SLOTS + 1 }, () => ROWS.owner.row.slots[0]) },
    ],
  ])("W10.27 %s is refused", (_, schema, row) => {
    expect(schema.safeParse(row).success).toBe(false);
  });

  test("keys belong to their families and never collide", () => {
    const keys = [chatKey.holder(held), chatKey.owner(OWNER), chatKey.session(UID)];
    expect(keys).toEqual([`chatholder.${OWNER}.${HASH}`, `chatowner.${OWNER}`, `chatsession.${UID}`]);
    expect(keys.map((key) => key.split(".", 1)[0])).toEqual([...CHAT_FAMILIES]);
  });
});

describe("W10.27 states", () => {
  const pairs = <S>(states: readonly S[]): [S | "absent", S][] =>
    (["absent", ...states] as (S | "absent")[]).flatMap((from) => states.map((to): [S | "absent", S] => [from, to]));

  test("W10.27 a holder only advances or retires, and retired is final", () => {
    const states = ["reserved", "provisioning", "active", "retired"] as const;
    const valid = pairs(states).filter(([from, to]) => mayMove(HOLDER_EDGES, from, to));
    expect(valid.map((edge) => edge.join(" to ")).toSorted()).toEqual([
      "absent to reserved",
      "active to retired",
      "provisioning to active",
      "provisioning to retired",
      "reserved to provisioning",
      "reserved to retired",
    ]);
  });

  test("W10.30 retirement goes through fenced, settled and compacted in order", () => {
    const valid = pairs(ChatEnd.options).filter(([from, to]) => mayMove(END_EDGES, from, to));
    expect(valid.map((edge) => edge.join(" to "))).toEqual([
      "absent to fenced",
      "fenced to settled",
      "settled to compacted",
    ]);
  });

  test("W10.27 a session goes through pending, active, retired and compacted, and may skip active", () => {
    const states = ["pending", "active", "retired", "compacted"] as const;
    const valid = pairs(states).filter(([from, to]) => mayMove(SESSION_EDGES, from, to));
    expect(valid.map((edge) => edge.join(" to ")).toSorted()).toEqual([
      "absent to pending",
      "active to retired",
      "pending to active",
      "pending to retired",
      "retired to compacted",
    ]);
  });
});
