/** Lists an agent's stored messages while no `cotal mcp` runs for it. It pulls nothing and has no presence. */
import { randomBytes } from "node:crypto";
import { brokersAt } from "../../../shared/core/broker/connection/addresses.ts";
import { openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { durableState } from "../../../shared/core/broker/consumers/durable-state.ts";
import { leaderNext } from "../../../shared/core/broker/storage/leader.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dmDurable, spaceNames } from "../../../shared/core/contract/names.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import { callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { type Credentials, identityConnectOptions } from "../../../shared/identity/client/identity.ts";
import { openIdentity } from "../../../shared/identity/client/user-identity.ts";
import { type Unread, type UnreadReport, describeTier, describeUnread } from "../unread.ts";
import { makeItem } from "../../../shared/messaging/client/inbox/item.ts";
import { readDelivery } from "../../../shared/messaging/contract/message.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { READS_CLUSTER } from "../../../shared/spaces/contract/reads.ts";
import { withConnectAdvice } from "../../core/connection/connect.ts";
import { assertSpaceExists } from "../../core/connection/operator.ts";
import { openSession } from "../../core/connection/session.ts";
import type { CommonOptions, Target } from "../../core/connection/target.ts";
import { type Output, createOutput } from "../../core/output/output.ts";
import { memberCredentials } from "../../identity/identity.ts";

export type StoredInbox = { readonly list: () => Promise<UnreadReport>; readonly close: () => Promise<void> };

type Stored = { readonly subject: string; readonly data: string | Uint8Array; readonly headers?: string[] | undefined };

/** The oldest direct messages that are listed. */
const MAX_LISTED = 200;
/** Claude Code would show a waiting hook's standard error to the model. */
const QUIET: Output = { ...createOutput(false), note: () => undefined, notice: () => undefined };

export async function openStoredInbox(target: Target, options: CommonOptions): Promise<StoredInbox> {
  if (options.creds === undefined) assertSpaceExists(target);
  const credentials = await memberCredentials(target, options, QUIET);
  if (credentials.kind === "open") return openSpaceInbox(target, credentials);
  const session = await openSession({ target, credentials, out: QUIET, isLongRunning: false });
  let cached = { version: "", dms: [] as Unread[] };
  const list = async (): Promise<UnreadReport> => {
    const { tiers } = (await session.proof.pending()).member;
    const dm = tiers.find(({ tier }) => tier === "dm");
    if (dm?.state !== "known") {
      throw notExecuted(ErrorCode.NotFound, "the agent's inbox is missing", "run cotal doctor");
    }
    const count = dm.waiting + dm.handed;
    const version = `${count}:${dm.oldestAt}`;
    if (version !== cached.version) {
      cached = { version, dms: dm.oldestAt === undefined ? [] : await readDms(session, dm.oldestAt, count) };
    }
    const messages = [...cached.dms, ...tiers.flatMap(describeTier)];
    return { owner: session.me.principal.owner, messages, isPartial: count > MAX_LISTED };
  };
  return { list, close: session.close };
}

/** A reader skips an invalid message, so it is not listed. */
function describeDm({ subject, data, headers }: Stored): Unread[] {
  const read = readDelivery(subject, data, headers);
  return read.ok ? [describeUnread(makeItem(read.delivery, {}), "")] : [];
}

/** The broker tells only how many are unacknowledged, and since when. This assumes that they are the newest. */
async function readDms({ call, me }: Session, oldestAt: number, count: number): Promise<Unread[]> {
  const page = (fromSeq: number, limit: number) => callBuiltin(call, READS_CLUSTER, "own-dms", { fromSeq, limit });
  const isBefore = async (seq: number): Promise<boolean> =>
    ((await page(seq, 1)).messages[0]?.storedAt ?? Infinity) < oldestAt;
  // Pages start at a sequence and not at a time, so search for one shortly before the oldest.
  let [low, high] = [1, 32];
  while (await isBefore(high)) [low, high] = [high, high * 8];
  while (high - low > 32) {
    const middle = Math.floor((low + high) / 2);
    [low, high] = (await isBefore(middle)) ? [middle, high] : [low, middle];
  }
  const toMe = spaceSubjects(me.space)
    .instTo(me.principal)
    .replace(/[*>].*/, "");
  const found: Unread[][] = [];
  for (let next: number | undefined = low; next !== undefined && found.length < MAX_LISTED;) {
    const { messages, nextSeq } = await page(next, 100);
    const received = messages.filter(({ subject, storedAt }) => storedAt >= oldestAt && subject.startsWith(toMe));
    found.push(...received.map(describeDm));
    next = nextSeq;
  }
  return found.slice(-count).flat();
}

/** An open space has no delivery status, but anyone may inspect its consumers. It stores no copies of posts. */
async function openSpaceInbox(target: Target, credentials: Credentials): Promise<StoredInbox> {
  const { space, server } = target;
  const reconnect = { kind: "bounded", attempts: 1 } as const;
  const identity = await openIdentity({ credentials, space }, randomBytes, { reconnect });
  const { principal, uid } = identity;
  const connect = () => openConnection({ ...brokersAt(server), reconnect, ...identityConnectOptions(identity) });
  const { nc } = await withConnectAdvice(target, connect, credentials);
  const stream = spaceNames(space).dm;
  const list = async (): Promise<UnreadReport> => {
    const inbox = await durableState(nc, stream, dmDurable(principal, uid));
    const count = inbox === undefined ? 0 : inbox.pending + inbox.unacked;
    let seq = (inbox?.unacked === 0 ? inbox.deliveredSeq : inbox?.floorSeq) ?? 0;
    const messages: Unread[] = [];
    for (let left = Math.min(count, MAX_LISTED); left > 0; left -= 1) {
      const entry = await leaderNext(nc, stream, spaceSubjects(space).instTo(principal), seq + 1);
      if (entry === undefined) break;
      messages.push(...describeDm({ subject: entry.subject, data: entry.data }));
      ({ seq } = entry);
    }
    return { owner: principal.owner, messages, isPartial: count > MAX_LISTED };
  };
  return { list, close: () => nc.close() };
}
