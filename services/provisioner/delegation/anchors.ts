/** Handlers for trust anchors. Any agent may read them, and only the operator may change them. */
import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { addAnchor, readAnchor, revokeAnchor } from "../../../shared/delegation/server/anchors.ts";
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import { parseRecordKey, recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { ANCHOR_CLUSTER } from "../../../shared/delegation/contract/anchor-commands.ts";
import type { Anchor } from "../../../shared/delegation/contract/anchors.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import type { SpaceContext } from "../context.ts";

const PAGE_ROWS = 25;

/** `store` is a connection with the `state-writer` profile. */
export function anchorHandlers({ space, names, now }: SpaceContext, store: NatsConnection): HandlerTable {
  const ledger = brokerLedgerStore(store, createWriter({ nc: store }), space);
  const readAll = async (keyIds: readonly string[]): Promise<Anchor[]> =>
    (await Promise.all(keyIds.map((keyId) => readAnchor(ledger, keyId)))).filter((anchor) => anchor !== undefined);
  return handlersOf(ANCHOR_CLUSTER, {
    anchors: async ({ keyId, cursor }) => {
      if (keyId !== undefined) return { anchors: await readAll([keyId]) };
      const query = { filter: recordFilter("signer", "spec"), cursor, limit: PAGE_ROWS, via: "leader" } as const;
      const page = await bucketOf({ store, names }, "records").page(query);
      const keyIds = page.rows.flatMap(({ key }) => parseRecordKey(key)?.values.keyId ?? []);
      return { anchors: await readAll(keyIds), cursor: page.cursor };
    },
    "anchor-add": (spec) => addAnchor(ledger, spec),
    "anchor-revoke": ({ keyId }) => revokeAnchor(ledger, keyId, Math.floor(now() / 1000)),
  });
}
