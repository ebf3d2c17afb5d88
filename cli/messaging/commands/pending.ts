/**
 * `cotal pending`: shows unacknowledged messages. A member sees its own; the operator sees everyone's. Counts are per
 * "tier", or part of an inbox: direct messages, copies of channel posts, and the role's queue.
 *
 * Invariant: the output says when it was read and how far fan-out lags, since an inbox may look empty merely because
 * posts have not been copied to it yet.
 */
import type { Command } from "commander";
import { namesPeer } from "../../../shared/core/contract/agent-names.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import { dotForm, parseDotForm } from "../../../shared/core/contract/principals.ts";
import {
  type FanoutState,
  type MemberPending,
  PendingAnswer,
  type OmittedRoles,
  type TierPending,
} from "../../../shared/messaging/contract/delivery-status-shapes.ts";
import type { Credentials } from "../../../shared/identity/client/identity.ts";
import { ago, isoTimestamp, withIsoTimestamps } from "../../core/output/time.ts";
import { UsageError } from "../../core/exit.ts";
import { adminCredentials, isOperator } from "../../identity/identity.ts";
import { withClient } from "../../core/connection/operator.ts";
import type { Output } from "../../core/output/output.ts";
import { type Invocation, handle } from "../../program.ts";
import { withSession } from "../../core/connection/session.ts";
import type { Target } from "../../core/connection/target.ts";
import { tableWithHeader, plural } from "../../core/output/text.ts";
import { peerLabels } from "../format-peers.ts";
import { examples } from "../../core/output/help.ts";

type Options = { readonly all?: boolean };
type Report = {
  readonly asOf: number;
  readonly fanout: FanoutState;
  readonly members: readonly MemberPending[];
  readonly queues: readonly TierPending[];
  /** How many roles with queued requests did not fit in the reply. A lower bound unless `whole` is true. */
  readonly rolesLeft: OmittedRoles;
};

const NO_OMITTED_ROLES: OmittedRoles = { roles: 0, whole: true };

export function registerPending(program: Command): void {
  const command = program
    .command("pending [who]")
    .description(
      "Count unacknowledged direct messages, channel messages and role requests. A member sees its own; the operator sees everyone's.",
    )
    .addHelpText("after", examples("pending --as bob", "pending --all"))
    .option("--all", "include members with nothing pending");
  handle<Options>(command, pending);
}

async function pending({ options, out, target: getTarget }: Invocation<Options>, who?: string): Promise<void> {
  const target = getTarget();
  const credentials = await adminCredentials(target, options, out, {});
  if (isOperator(credentials)) {
    const report = await readAsOperator(target, credentials, who);
    return printReport(out, report, options.all === true || who !== undefined);
  }
  if (who !== undefined) {
    throw new UsageError("only the operator can look up pending messages by name", {
      next: "omit the name to see your own, or use the operator's credential",
    });
  }
  const { asOf, fanout, member } = await withSession({ target, credentials, out, isLongRunning: false }, (session) =>
    session.proof.pending(),
  );
  printReport(out, { asOf, fanout, members: [member], queues: [], rolesLeft: NO_OMITTED_ROLES }, true, member.owner);
}

export async function readAsOperator(
  target: Target,
  credentials: Credentials,
  who: string | undefined,
): Promise<Report> {
  const address = who === undefined ? undefined : parseDotForm(who);
  return withClient(target, credentials, async (client) => {
    const members: MemberPending[] = [];
    const queues: TierPending[] = [];
    let rolesLeft = NO_OMITTED_ROLES;
    let cursor: number | undefined;
    let page: PendingAnswer;
    do {
      const args = { ...(address === undefined ? {} : { of: address }), ...(cursor === undefined ? {} : { cursor }) };
      page = await client.askDelivery("pending", args, PendingAnswer);
      members.push(...page.members.filter((member) => address !== undefined || matchesName(member, who)));
      if (who === undefined) {
        queues.push(...(page.queues ?? []));
        ({ rolesLeft = rolesLeft } = page);
      }
      ({ cursor } = page);
    } while (cursor !== undefined);
    if (who !== undefined && members.length === 0) throw noInboxError(who);
    return { asOf: page.asOf, fanout: page.fanout, members, queues, rolesLeft };
  });
}

function matchesName({ name, actor }: MemberPending, who: string | undefined): boolean {
  return who === undefined || [name, actor].some((candidate) => namesPeer(who, candidate));
}

function noInboxError(who: string): CotalError {
  return new CotalError(ErrorCode.NotFound, `no actor named ${who} has an inbox`, {
    outcome: Outcome.Executed,
    next: "list inboxes with cotal pending --all; a retired actor's unread messages are never delivered",
  });
}

function printReport(
  out: Output,
  { asOf, fanout, members, queues, rolesLeft }: Report,
  all: boolean,
  viewerOwner?: string,
): void {
  const listed = members.filter(({ tiers }) => all || tiers.some(isWaiting));
  const { label, footer } = peerLabels(listed.map(dotForm), viewerOwner);
  const rows: string[][] = [];
  /** Holders of a role share one queue, so it gets one row. */
  const roles = new Map(queues.map((queue) => [queue.role, queue]));
  let idleCount = 0;
  for (const member of members.toSorted((a, b) => oldestPendingAt(a) - oldestPendingAt(b))) {
    const tiers = member.tiers.filter((tier) => all || isWaiting(tier));
    if (tiers.length === 0) {
      idleCount += 1;
      continue;
    }
    out.item({ kind: "pending", ...member, tiers: member.tiers.map(withIsoTimes) });
    for (const tier of tiers) {
      if (tier.tier === "role") roles.set(tier.role, tier);
      else rows.push(rowOf(label({ id: dotForm(member), name: member.name }), tier, asOf));
    }
  }
  for (const queue of queues) out.item({ kind: "pending-role", ...withIsoTimes(queue) });
  for (const queue of roles.values()) rows.push(rowOf(`role ${queue.role ?? ""}`, queue, asOf));
  // The sequences of the last post stored and of the last one copied to every inbox.
  const { stored, copied } = fanout;
  const idleMembers = plural(idleCount, rows.length === 0 ? "member" : "other member");
  const idleText = idleCount === 0 ? "" : `Nothing is pending for ${idleMembers}. `;
  const fanoutText =
    copied < stored
      ? `channel messages ${copied + 1} to ${stored} have not been copied to inboxes yet`
      : "all channel messages have been copied to inboxes";
  out.item(
    { kind: "pending-as-of", asOf: isoTimestamp(asOf), stored, copied, quiet: idleCount, rolesLeft },
    ...tableWithHeader(HEADER, rows),
    ...footer,
    ...omittedRolesText(rolesLeft),
    `${idleText}As of ${isoTimestamp(asOf)}, ${fanoutText}.`,
  );
}

function omittedRolesText({ roles, whole: isExact }: OmittedRoles): string[] {
  if (roles === 0 && isExact) return [];
  const count = isExact ? String(roles) : `at least ${roles}`;
  return [
    `Roles with queued requests that are not shown: ${count}. Unassigned roles and short queues are omitted first.`,
  ];
}

const withIsoTimes = (tier: TierPending) => withIsoTimestamps(tier, "oldestAt", "deliveredAt", "settledAt");

const HEADER = ["recipient", "kind", "waiting", "unacknowledged", "oldest", "last delivery", "last ack"];
const TIER_NAMES = { dm: "direct messages", durable: "channel messages", role: "requests" } as const;

function rowOf(who: string, tier: TierPending, asOf: number): string[] {
  if (tier.state === "missing") return [who, TIER_NAMES[tier.tier], `${tier.stored} (no consumer)`, "-", "-", "-", "-"];
  const { waiting, handed: unacknowledged, redelivered, oldestAt, deliveredAt, settledAt: ackedAt } = tier;
  const redeliveries = redelivered === 0 ? "" : ` (${redelivered} redelivered)`;
  const times = [oldestAt, deliveredAt, ackedAt].map((time) => ago(asOf, time));
  return [who, TIER_NAMES[tier.tier], String(waiting), `${unacknowledged}${redeliveries}`, ...times];
}

/** Whether a tier needs attention: its consumer is missing, or messages are undelivered or unacknowledged. */
export const isWaiting = (tier: TierPending): boolean => tier.state === "missing" || tier.waiting + tier.handed > 0;

/** When the member's oldest pending message was stored, or `Infinity` if there is none. */
function oldestPendingAt({ tiers }: MemberPending): number {
  return Math.min(...tiers.map((tier) => (tier.state === "known" ? (tier.oldestAt ?? Infinity) : Infinity)));
}
