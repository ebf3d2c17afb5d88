/** Reads a space's DLV copies and membership rows directly from the streams. */
import type { NatsConnection } from "@nats-io/transport-node";
import { leaderLast, leaderNext, rowPage } from "../../../shared/core/broker/storage/reads.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { dlvDurable, spaceNames } from "../../../shared/core/contract/names.ts";
import { dotForm, type Caller } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { MarkerRow, MemberRow } from "../../../shared/messaging/rows.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { LONG_TIMEOUT } from "../broker/request-timeout.ts";

export type StoredCopy = {
  readonly seq: number;
  readonly source: number;
  readonly channel: string;
  readonly kind: string;
  readonly limit: string;
  readonly text: string;
  readonly headers: readonly string[];
};

/** A member's copies from a DLV sequence on, oldest first. */
export async function copiesOf(
  store: NatsConnection,
  { principal, uid }: Caller,
  space = "main",
  from = 1,
): Promise<StoredCopy[]> {
  const { dlv } = spaceNames(space);
  const found: StoredCopy[] = [];
  for (let seq = from; ;) {
    const entry = await leaderNext(store, dlv, spaceSubjects(space).dlv(principal, uid), seq);
    if (entry === undefined) return found;
    seq = entry.seq + 1;
    const header = (name: string): string => entry.headers?.get(name) ?? "";
    const { parts } = JSON.parse(new TextDecoder().decode(entry.data)) as { parts?: { text?: string }[] };
    found.push({
      seq: entry.seq,
      source: Number(header(Header.SourceSequence)),
      channel: header(Header.SourceSubject).split(".").slice(5).join("."),
      kind: header(Header.CopyKind),
      limit: header(Header.DeliveryLimit),
      text: parts?.[0]?.text ?? "",
      headers: (entry.headers?.keys() ?? []).toSorted(),
    });
  }
}

export async function markerOf(store: NatsConnection, group = 0, space = "main"): Promise<MarkerRow | undefined> {
  const entry = await leaderLast(store, spaceNames(space).dlv, spaceSubjects(space).dlvMarker(group));
  return entry === undefined ? undefined : MarkerRow.parse(JSON.parse(new TextDecoder().decode(entry.data)));
}

/** Membership rows of one lifecycle, by pattern. */
export async function rowsOf(store: NatsConnection, { principal, uid }: Caller, space = "main"): Promise<MemberRow[]> {
  const filter = `${ledgerKey.acl(principal, uid)}.*`;
  const page = await rowPage(store, spaceNames(space).bucket.members, { filter, limit: 1000, via: "leader" });
  return page.rows
    .map(({ data }) => MemberRow.parse(JSON.parse(new TextDecoder().decode(data))))
    .toSorted((a, b) => (a.pattern < b.pattern ? -1 : 1));
}

export const nameOf = ({ principal }: Caller): string => dotForm(principal);

/** The pending and unacknowledged counts of the member's durable. */
export async function backstopOf(store: NatsConnection, { principal, uid }: Caller, space = "main") {
  const answer = await store.request(
    jsApi.consumerInfo(spaceNames(space).dlv, dlvDurable(principal, uid)),
    "",
    LONG_TIMEOUT,
  );
  const info = answer.json() as { num_pending: number; num_ack_pending: number };
  return { waiting: info.num_pending, unacknowledged: info.num_ack_pending };
}
