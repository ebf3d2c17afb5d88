/**
 * Replaces a consumer with one of the same name at its saved position.
 *
 * The broker cannot delete or create a consumer conditionally, so a frozen process may do either late. A late deletion
 * is repaired from the saved position, which stays until the actor is retired. A late creation fails if the consumer
 * exists, and otherwise only repeats messages.
 */
import { randomUUID } from "node:crypto";
import { retry } from "../../../shared/core/async/retry.ts";
import { originMetadata } from "../../../shared/core/broker/consumers/durable-state.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { addConsumer, deleteConsumer } from "../../../shared/core/broker/streams/ensure.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import { type InboxConsumer, type SavedPosition, positionKey } from "../../../shared/identity/rows/inboxes.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { consumerAt } from "../../../shared/messaging/server/inbox-state.ts";
import type { InboxDeps } from "./dependencies.ts";
import { brokerOf, validated } from "./positions.ts";
import type { RowCache } from "./row-cache.ts";

export type RecreateDeps = InboxDeps & {
  readonly positions: RowCache<SavedPosition>;
  /** A reply subject that nobody reads. */
  readonly unreadReply: string;
};

/** Makes the new configuration differ from the old one. The broker takes an equal one for a repeated request. */
const CREATION_ID = "ai.cotal.creation-id";
const UNTIL_DELETED = { delay: { baseMs: 50, capMs: 1000 }, timeoutMs: 10_000 };

export async function recreate(
  deps: RecreateDeps,
  consumer: InboxConsumer,
  saved: SavedPosition,
  { exists }: { readonly exists: boolean },
): Promise<void> {
  const { store, writer } = deps;
  const { owner, part } = consumer;
  const position = await validated(deps, consumer, saved);
  const spec = consumerAt(deps.space, owner, part, position);
  const metadata = { ...originMetadata(position), [CREATION_ID]: randomUUID() };
  // Only the consumer's own broker answers a deletion. The creation confirms it instead, by failing until then.
  if (exists) {
    await writer.effect(() => {
      store.publish(jsApi.consumerDelete(spec.stream, spec.name), "", { reply: deps.unreadReply });
      return store.flush();
    });
  }
  const policy = exists ? { ...UNTIL_DELETED, until: Boolean } : {};
  const info = await writer.effect(() => retry(policy, () => addConsumer(store, spec, metadata)));
  if (info === undefined) throw notExecuted(ErrorCode.Conflict, `cannot recreate ${spec.name}: it still exists`);
  // A retirement deletes the read list first, so it cannot leave this consumer behind.
  if ((await lifecycleState(deps, owner)) === "retired") {
    await deleteConsumer(store, spec.stream, spec.name);
    return deps.positions.remove(positionKey(owner, part));
  }
  deps.onEvent({ kind: "recreated" });
  const location = { broker: brokerOf(info), consumerCreatedAt: Date.parse(info.created) };
  await deps.positions.tryPut(positionKey(owner, part), { ...position, ...location });
}

/** `unknown` means that the activation has not finished, or that the retired lifecycle has been pruned. */
export async function lifecycleState(deps: InboxDeps, owner: Caller): Promise<"active" | "retired" | "unknown"> {
  const readList = await bucketOf(deps, "acl").get(ledgerKey.acl(owner.principal, owner.uid));
  if (readList === undefined) return "unknown";
  return readList.deleted ? "retired" : "active";
}
