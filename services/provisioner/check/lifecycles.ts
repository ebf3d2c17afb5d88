/**
 * Checks each lifecycle that has a read list. Reports durable consumers that are missing, misconfigured or stuck, and
 * gates that are missing or stay frozen.
 */
import type { DurableState } from "../../../shared/core/broker/consumers/durable-state.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { isUnreachable } from "../../../shared/core/contract/errors.ts";
import { inboxOwnerOf, readInbox } from "../../../shared/messaging/server/inbox-state.ts";
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import { type Drift, consumerDrift } from "../../../shared/core/broker/streams/ensure.ts";
import { isStartDrift } from "../../../shared/messaging/server/lifecycle-durables.ts";
import { dotForm, parseDotForm } from "../../../shared/core/contract/principals.ts";
import type { Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { type ReadList, currentReadLists } from "../../../shared/identity/server/read-lists.ts";
import { GateRow } from "../../../shared/identity/rows/ledger.ts";
import type { GateReader, SpaceContext } from "../context.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { unsavedPositions } from "./inbox-positions.ts";
import { MAX_FINDINGS, differs, error, warning } from "../finding.ts";
import {
  type ConsumerSpec,
  dlvConsumer,
  dmConsumer,
  roleConsumer,
} from "../../../shared/core/broker/consumers/durables.ts";

const PAGE = 500;
const GATE_CONCURRENCY = 64;
/** How many members' inboxes are read at once. Only an inbox whose consumers are not listed needs a read. */
const INBOX_CONCURRENCY = 64;
/** A gate frozen for this long is reported. The operations that freeze one normally take seconds. */
const FROZEN_MS = 60_000;

/** A lifecycle to check, and the durable consumers that it should have. It need not be a member of any channel. */
type Member = { readonly who: string; readonly uid: string; readonly durables: readonly ConsumerSpec[] };

/** `brokerNow` is in epoch milliseconds. Gates are checked only in static spaces, whose ledger this service writes. */
export async function lifecycles(context: SpaceContext, brokerNow: number): Promise<Finding[]> {
  const { store, space } = context;
  // A consumer that is created or deleted while the list is made does not answer.
  const durables = await retry({ retryIf: isUnreachable, attempts: 2 }, () => listDurables(context));
  const findings = await unsavedPositions(context, durables.values(), brokerNow);
  // In a space with sign-in, the auth service owns the ledger.
  const usesSignIn = context.authority === undefined;
  const lists = await currentReadLists(store, space);
  for (let first = 0; first < lists.length; first += PAGE) {
    const members = lists.slice(first, first + PAGE).flatMap((list) => memberOf(context, list));
    const expected = await mapConcurrent(members, INBOX_CONCURRENCY, (member) =>
      withoutSleepingConsumers(context, member, durables),
    );
    findings.push(...expected.flatMap((member) => checkDurables(member, durables, usesSignIn)));
    findings.push(...(await checkGates(context, members, brokerNow)));
    if (findings.length >= MAX_FINDINGS) break;
  }
  return findings;
}

const keyOf = ({ stream, name }: Pick<ConsumerSpec, "stream" | "name">): string => `${stream} ${name}`;

async function listDurables({ store, names }: SpaceContext): Promise<Map<string, DurableState>> {
  const durables = new Map<string, DurableState>();
  for (const stream of [names.dm, names.dlv, names.task]) {
    for await (const state of consumersOf(store, stream)) durables.set(keyOf({ stream, name: state.name }), state);
  }
  return durables;
}

/**
 * Returns the member without the consumers that are absent from `listed` only because its inbox was asleep when that list
 * was made. They would otherwise be reported as missing.
 */
async function withoutSleepingConsumers(
  context: SpaceContext,
  member: Member,
  listed: ReadonlyMap<string, DurableState>,
): Promise<Member> {
  const durables: ConsumerSpec[] = [];
  for (const spec of member.durables) {
    const owner = listed.has(keyOf(spec)) ? undefined : inboxOwnerOf(spec.name);
    const state = owner && (await readInbox(context, owner, spec.stream === context.names.dm ? "dm" : "dlv"));
    if (state === undefined) durables.push(spec);
  }
  return { ...member, durables };
}

function memberOf({ space }: SpaceContext, { key, row }: ReadList): Member[] {
  const [owner = "", actor = "", uid = ""] = key.split(".");
  const who = parseDotForm(`${owner}.${actor}`);
  if (who === undefined) return [];
  const { durables, role } = row;
  // `durables` says whether the lifecycle has an inbox. The start sequence 1 is a placeholder and is not compared.
  const specs = durables
    ? [
        dmConsumer(space, who, uid, 1),
        dlvConsumer(space, who, uid),
        ...(role === undefined ? [] : [roleConsumer(space, role)]),
      ]
    : [];
  return [{ who: dotForm(who), uid, durables: specs }];
}

function checkDurables(
  { who, durables }: Member,
  found: ReadonlyMap<string, DurableState>,
  usesSignIn: boolean,
): Finding[] {
  const next = usesSignIn
    ? `recreate the actor: cotal actor retire ${who}, then cotal actor grant`
    : `recreate the actor: cotal deprovision ${who}, then cotal mint`;
  return durables.flatMap((spec) => {
    const state = found.get(keyOf(spec));
    if (state === undefined) {
      return [
        error("durable", `${who} has no ${spec.name} in ${spec.stream}, so it receives nothing from that stream`, next),
      ];
    }
    const drift = consumerDrift(spec, state.config).filter((difference: Drift) => !isStartDrift(difference));
    return [
      ...drift.map((difference) => error("durable", differs(`${spec.name} in ${spec.stream}`, difference), next)),
      ...checkStuck(who, spec, state),
    ];
  });
}

/** Reports a durable that has stopped delivering because it has reached `max_ack_pending`. */
function checkStuck(
  who: string,
  { stream, name, config }: ConsumerSpec,
  { unacked, pending }: DurableState,
): Finding[] {
  if (unacked < config.max_ack_pending || pending === 0) return [];
  return [
    warning(
      "stuck durable",
      `${name} in ${stream} has ${unacked} unacknowledged messages, which block ${pending} more`,
      `check why ${who} does not acknowledge messages; if you stop it, they are redelivered after a minute`,
    ),
  ];
}

async function checkGates(
  { authority }: SpaceContext,
  members: readonly Member[],
  brokerNow: number,
): Promise<Finding[]> {
  if (authority === undefined) return [];
  const findings: Finding[] = [];
  for (let at = 0; at < members.length; at += GATE_CONCURRENCY) {
    const batch = members.slice(at, at + GATE_CONCURRENCY);
    findings.push(...(await Promise.all(batch.map((member) => checkGate(authority.gate, member, brokerNow)))).flat());
  }
  return findings;
}

async function checkGate(read: GateReader, { who, uid }: Member, brokerNow: number): Promise<Finding[]> {
  const entry = await read(uid);
  if (entry === undefined) {
    return [
      error(
        "gate",
        `${who} has a read list but no gate`,
        `recreate the actor: cotal deprovision ${who}, then cotal mint`,
      ),
    ];
  }
  const gate = GateRow.safeParse(parseJson(entry.data)).data;
  const minutes = Math.floor((brokerNow - entry.timeMs) / 60_000);
  if (gate?.state !== "frozen" || brokerNow - entry.timeMs < FROZEN_MS) return [];
  const { kind, opId } = gate.op;
  return [
    error(
      "frozen gate",
      `${who} cannot get a credential: ${kind} ${opId} has held its gate for ${minutes} min`,
      kind === "retirement"
        ? `finish the retirement: cotal deprovision ${who}`
        : "repeat the interrupted command, or remove the actor: cotal deprovision " + who,
    ),
  ];
}
