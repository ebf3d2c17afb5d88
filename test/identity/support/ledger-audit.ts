/** Checks that every auth bucket row is in the right family, is valid and matches its key (§13.1). */
import type { NatsConnection } from "@nats-io/transport-node";
import { expect } from "vitest";
import type { z } from "zod";
import { rowPage } from "../../../shared/core/broker/storage/reads.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { ActorRow, EvidenceRow, PrimaryRow } from "../../../shared/identity/rows/actors.ts";
import { ChatHolderRow, ChatOwnerRow, ChatSessionRow } from "../../../shared/identity/rows/chat-sessions.ts";
import {
  EndpointCredentialRow,
  EndpointGateRow,
  EndpointNameRow,
  RegistrationStage,
} from "../../../shared/identity/rows/endpoints.ts";
import { ActivationStage, CredentialRow, GateRow, TakeoverStage } from "../../../shared/identity/rows/ledger.ts";
import { LEDGER_VERSION_KEY, VersionRow } from "../../../shared/spaces/rows.ts";
import { SnapshotRow } from "../../../shared/daemon/returned-messages/snapshot.ts";

const FAMILIES: Readonly<Record<string, readonly z.ZodType[]>> = {
  gate: [GateRow],
  cred: [CredentialRow],
  epgate: [EndpointGateRow],
  epcred: [EndpointCredentialRow],
  servicename: [EndpointNameRow],
  // Staged work belongs here, outside every prefix that a barrier scans.
  stage: [ActivationStage, TakeoverStage, RegistrationStage],
  actor: [ActorRow],
  natkey: [EvidenceRow],
  plane: [PrimaryRow],
  chatholder: [ChatHolderRow],
  chatowner: [ChatOwnerRow],
  chatsession: [ChatSessionRow],
};

/** The rows of `stage` that belong to no operation. */
const schemaOfOwnRow = (key: string) =>
  key === LEDGER_VERSION_KEY ? VersionRow : key.startsWith("stage.sequences.") ? SnapshotRow : undefined;

/** Checks rows from this sequence on and returns the sequence to resume from. */
export async function expectWholeLedger(nc: NatsConnection, from = 1): Promise<number> {
  let next = from;
  for (let cursor: number | undefined = from; cursor !== undefined;) {
    const page = await rowPage(nc, spaceNames("main").bucket.auth, { cursor, limit: 200, via: "leader" });
    for (const { key, seq, kind, data } of page.rows) {
      next = seq + 1;
      const [family = "", first, second] = key.split(".");
      // Permanent rows must have no delete marker.
      expect(`${kind} ${key}`).toBe(`value ${key}`);
      const value: unknown = JSON.parse(new TextDecoder().decode(data));
      const own = schemaOfOwnRow(key);
      if (own !== undefined) {
        expect([key, own.safeParse(value).success]).toEqual([key, true]);
        continue;
      }
      const isValid = (FAMILIES[family] ?? []).some((schema) => schema.safeParse(value).success);
      expect([key, isValid]).toEqual([key, true]);
      if (family === "cred") expect(value).toMatchObject({ lifecycleUid: first, credentialId: second });
      if (family === "stage") expect(value).toMatchObject({ opId: first });
    }
    ({ cursor } = page);
  }
  return next;
}
