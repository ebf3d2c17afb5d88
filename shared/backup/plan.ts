/**
 * Determines from a backup's files which actors a restore enrols again, each under a new lifecycle UID.
 *
 * Invariants
 * 1. An actor is enrolled if it had a working inbox: an active head, an open gate, a read list, both consumers and, in
 *    a space with sign-in, a grant. Any other actor starts a new lifecycle at its next mint or sign-in.
 * 2. The new UID is in the same member group as the old one, so the group's fan-out position still applies.
 * 3. Chat sessions and daemons are not enrolled. They create new lifecycles themselves.
 */
import { kvKeyOf } from "../core/contract/broker-subjects.ts";
import { dlvDurable, dmDurable, spaceNames } from "../core/contract/names.ts";
import { type Principal, type RandomBytes, dotForm, generateLifecycleUid } from "../core/contract/principals.ts";
import { CHAT_ACTOR } from "../core/contract/grammar.ts";
import { ActorRow } from "../identity/rows/actors.ts";
import { groupOf, parseLifecycle } from "../messaging/rows.ts";
import { AclRow, GateRow, HeadRow, ledgerKey } from "../identity/rows/ledger.ts";
import { CONSUMERS, ConsumerLine, Line, type Manifest, damagedBackup, partFile } from "./format.ts";
import { startsAfterRetirements } from "./migrations/inbox-starts.ts";
import { readLines } from "./lines.ts";

export type Enrolment = {
  readonly principal: Principal;
  /** The UID in the backup, which the restore retires. */
  readonly previousUid: string;
  readonly uid: string;
  /** Set for a managed agent. */
  readonly isManaged?: true;
  readonly acl: AclRow;
  /** The read list's sequence in the backed-up bucket. */
  readonly aclSeq: number;
  /** Start sequences of the new consumers of direct messages (`dm`) and copies of posts (`dlv`). */
  readonly dmNext: number;
  readonly dlvNext: number;
  /** Set if the inbox is restored asleep, without consumers. */
  readonly isAsleep?: true;
};

export type Plan = {
  /** Keyed by the old lifecycle, `owner.actor.uid`. */
  readonly enrolled: ReadonlyMap<string, Enrolment>;
  /** Every lifecycle head in the backup. */
  readonly heads: readonly HeadRow[];
  /** Actor grants, in a space with sign-in. */
  readonly actors: readonly ActorRow[];
  /** Names of the role consumers. */
  readonly roles: readonly string[];
};

/** Decodes a KV row. `value` is `undefined` if it is not JSON. */
export function rowOf(bucket: string, line: Line): { readonly key: string; readonly value: unknown } {
  const key = kvKeyOf(bucket, line.subject);
  if (key === undefined) throw damagedBackup(`a row of ${bucket} has the subject of another bucket`);
  try {
    return { key, value: JSON.parse(Buffer.from(line.data, "base64").toString()) as unknown };
  } catch {
    return { key, value: undefined };
  }
}

type Grants = { readonly gates: ReadonlyMap<string, GateRow["state"]>; readonly actors: readonly ActorRow[] };

/** Reads the backup's actors, and the state of each gate by its key. */
export async function readGrants(folder: string, space: string): Promise<Grants> {
  const gates = new Map<string, GateRow["state"]>();
  const actors: ActorRow[] = [];
  for await (const line of readLines(folder, partFile("auth"), Line)) {
    const { key, value } = rowOf(spaceNames(space).bucket.auth, line);
    if (key.startsWith("gate.")) gates.set(key, GateRow.parse(value).state);
    else if (key.startsWith("actor.")) actors.push(ActorRow.parse(value));
  }
  return { gates, actors };
}

export async function planRestore(
  folder: string,
  manifest: Manifest,
  daemonOwner: string,
  random: RandomBytes,
): Promise<Plan> {
  const { bucket } = spaceNames(manifest.space);
  const heads: HeadRow[] = [];
  for await (const line of readLines(folder, partFile("records"), Line)) {
    const { key, value } = rowOf(bucket.records, line);
    if (key.startsWith("lifecycle.")) heads.push(HeadRow.parse(value));
  }
  const { gates, actors } = await readGrants(folder, manifest.space);
  const readLists = new Map<string, { readonly row: AclRow; readonly seq: number }>();
  for await (const line of readLines(folder, partFile("acl"), Line)) {
    const { key, value } = rowOf(bucket.acl, line);
    readLists.set(key, { row: AclRow.parse(value), seq: line.seq });
  }
  const resumeSeqs = new Map<string, number>();
  const sleeping = new Set<string>();
  const roles: string[] = [];
  for await (const { part, name, next: resumeSeq, asleep } of readLines(folder, CONSUMERS, ConsumerLine)) {
    resumeSeqs.set(name, resumeSeq);
    if (asleep) sleeping.add(name);
    if (part === "task") roles.push(name);
  }
  const grants = new Map(actors.map((row) => [lifecycleKey(row, row.lifecycleUid), row]));
  const starts = await startsAfterRetirements(folder, manifest.space);
  const enrolled = new Map<string, Enrolment>();
  for (const head of heads) {
    const { lifecycleUid: previousUid } = head;
    const oldLifecycle = lifecycleKey(head, previousUid);
    const list = readLists.get(oldLifecycle);
    const dmNext = resumeSeqs.get(dmDurable(head, previousUid));
    const dlvNext = resumeSeqs.get(dlvDurable(head, previousUid));
    const isActive =
      head.state === "active" &&
      head.owner !== daemonOwner &&
      !CHAT_ACTOR.test(head.actor) &&
      gates.get(ledgerKey.gate(previousUid)) === "open" &&
      // A static credential need not have a stored grant.
      (grants.get(oldLifecycle)?.state ?? (manifest.auth === "static" ? "active" : "revoked")) === "active";
    // `durables` says that the lifecycle has an inbox.
    if (!isActive || list?.row.durables !== true || dmNext === undefined || dlvNext === undefined) continue;
    const principal = { owner: head.owner, actor: head.actor };
    const uid = newUidInSameGroup(principal, oldLifecycle, manifest.groups, random);
    enrolled.set(oldLifecycle, {
      principal,
      previousUid,
      uid,
      acl: list.row,
      aclSeq: list.seq,
      dmNext: dmNext > 1 ? dmNext : (starts.get(dotForm(head)) ?? dmNext),
      dlvNext,
      ...(sleeping.has(dmDurable(head, previousUid)) && { isAsleep: true }),
      ...(grants.get(oldLifecycle)?.kind === "managed" && { isManaged: true }),
    });
  }
  return { enrolled, heads, actors, roles };
}

const lifecycleKey = (principal: Principal, uid: string): string => `${dotForm(principal)}.${uid}`;

function newUidInSameGroup(principal: Principal, oldLifecycle: string, groups: number, random: RandomBytes): string {
  const group = groupOf(oldLifecycle, groups);
  for (;;) {
    const uid = generateLifecycleUid(random);
    if (groupOf(lifecycleKey(principal, uid), groups) === group) return uid;
  }
}

/** Returns the enrolment that replaces a backed-up lifecycle, if there is one. */
export function successor(plan: Plan, lifecycle: string): Enrolment | undefined {
  return parseLifecycle(lifecycle) === undefined ? undefined : plan.enrolled.get(lifecycle);
}
