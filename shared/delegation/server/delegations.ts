/**
 * Lists the delegations (sessions and capability handles) that depend on a lifecycle, so that their connections
 * can be closed with its own. Each lifecycle has one bounded list of handles, and the space has one of sessions.
 *
 * Invariant: an entry is added before its credentials are recorded, and removed only when they can have no connections.
 */
import { z } from "zod";
import { digestHex, digestOf } from "../../core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { OPEN_OWNER, type Principal } from "../../core/contract/principals.ts";
import { recordKey } from "../../endpoints/rows/record-kinds.ts";
import { type LedgerStore, readRow } from "../../identity/server/store.ts";

/** The id of the list of sessions. Any other list has a lifecycle's UID. */
export const SESSION_LIST = "sessions";

const MAX_ENTRIES = 512;
const MAX_PER_HOLDER = 64;
/** For the sessions of custom endpoints, which are counted apart, so that no endpoint can prevent attaching. */
const MAX_PER_ENDPOINT_OWNER = 128;
const MAX_PER_ENDPOINT_OWNER_AND_HOLDER = 16;
const CLOCK_SKEW_SECONDS = 60;

/**
 * `source` is `session.<id>` or `handle.<issuer key id>.<id>`. `holder` and `issuers` are lifecycle UIDs; a session's
 * issuer is the actor that serves it. `exp` is in Unix seconds. Only a custom endpoint's session has `endpointOwner`.
 */
const Delegation = z.object({
  source: z.string(),
  holder: z.string(),
  issuers: z.array(z.string()),
  exp: z.number(),
  endpointOwner: z.string().optional(),
});
export type Delegation = z.infer<typeof Delegation>;
const ListRow = z.object({ entries: z.array(Delegation) });

const keyOf = (id: string): string => recordKey("delegations", { id });
const isCurrent = ({ exp }: Delegation): boolean => exp + CLOCK_SKEW_SECONDS > Date.now() / 1000;

/**
 * The name under which the broker lists the connections of a session or handle. It differs from the holder's name, so
 * they can be closed without closing the holder's other connections. It cannot collide with a real actor, because no
 * actor has `OPEN_OWNER` in a space with sign-in.
 */
export const connectionNameOf = (source: string): Principal => ({
  owner: OPEN_OWNER,
  actor: `delegated_${digestHex(digestOf(source)).slice(0, 32)}`,
});

/** Omits expired handles. Expired sessions stay listed until their rows are closed. */
export async function readDelegations(ledger: Pick<LedgerStore, "read">, list: string): Promise<Delegation[]> {
  return entriesOf(list, (await readRow(ledger, "records", keyOf(list), ListRow))?.value);
}

const entriesOf = (list: string, row: z.infer<typeof ListRow> | undefined): Delegation[] =>
  row?.entries.filter((entry) => list === SESSION_LIST || isCurrent(entry)) ?? [];

export async function delegatedConnections(ledger: Pick<LedgerStore, "read">, uid: string): Promise<Principal[]> {
  const lists = await Promise.all([uid, SESSION_LIST].map((list) => readDelegations(ledger, list)));
  return lists
    .flat()
    .filter(({ holder, issuers }) => holder === uid || issuers.includes(uid))
    .map(({ source }) => connectionNameOf(source));
}

/** Idempotent. Throws `conflict` if the list changes meanwhile. */
export function addDelegation(ledger: LedgerStore, list: string, entry: Delegation): Promise<void> {
  return update(ledger, list, (entries) => {
    if (entries.some(({ source }) => source === entry.source)) return entries;
    const limits = exceededLimits(entries, entry);
    if (limits === undefined) return [...entries, entry];
    const [what, verb] = list === SESSION_LIST ? ["sessions", "close"] : ["handles", "revoke"];
    throw notExecuted(
      ErrorCode.ResourceExhausted,
      `too many ${what}: the limits are ${limits}`,
      `${verb} some, or wait until they expire`,
    );
  });
}

/** Describes the limits that apply to a new entry, if the list has no room for it. */
function exceededLimits(entries: readonly Delegation[], { holder, endpointOwner }: Delegation): string | undefined {
  const ofOwner = entries.filter((entry) => entry.endpointOwner === endpointOwner);
  const held = ofOwner.filter((entry) => entry.holder === holder).length;
  if (endpointOwner === undefined) {
    const hasRoom = ofOwner.length < MAX_ENTRIES && held < MAX_PER_HOLDER;
    return hasRoom ? undefined : `${MAX_PER_HOLDER} per holder and ${MAX_ENTRIES} in all`;
  }
  const total = entries.filter((entry) => entry.endpointOwner !== undefined).length;
  if (total < MAX_ENTRIES && ofOwner.length < MAX_PER_ENDPOINT_OWNER && held < MAX_PER_ENDPOINT_OWNER_AND_HOLDER)
    return undefined;
  return `${MAX_PER_ENDPOINT_OWNER} with one owner's endpoints, ${MAX_PER_ENDPOINT_OWNER_AND_HOLDER} of those per caller, and ${MAX_ENTRIES} in all`;
}

export function removeDelegation(ledger: LedgerStore, list: string, source: string): Promise<void> {
  return update(ledger, list, (entries) => entries.filter((entry) => entry.source !== source));
}

async function update(
  ledger: LedgerStore,
  list: string,
  change: (entries: Delegation[]) => Delegation[],
): Promise<void> {
  const key = keyOf(list);
  const found = await readRow(ledger, "records", key, ListRow);
  const before = entriesOf(list, found?.value);
  const entries = change(before);
  // Every change adds or removes entries, so an equal length means that there is nothing to write.
  if (entries.length === before.length) return;
  await (found === undefined
    ? ledger.create("records", key, { entries })
    : ledger.cas("records", key, { entries }, found.revision));
}
