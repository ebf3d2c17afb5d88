/** `cotal leave`: ends a durable membership, which otherwise outlives the session that created it. */
import type { Command } from "commander";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { patternArgument } from "../channel-names.ts";
import { memberCredentials } from "../../identity/identity.ts";
import type { Output } from "../../core/output/output.ts";
import { type Invocation, handle } from "../../program.ts";
import { withSession } from "../../core/connection/session.ts";
import { activeMemberships } from "../memberships.ts";
import { tableWithHeader } from "../../core/output/text.ts";
import { DELIVERY_CLUSTER } from "../../../shared/messaging/contract/delivery.ts";
import { callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import type { DeliveryCommand } from "../../../shared/endpoints/client/builtin-digests.ts";

export function registerLeave(program: Command): void {
  const command = program
    .command("leave [channel]")
    .description(
      "Leave a channel, so that its messages are no longer stored for you. Without a channel, list your memberships.",
    );
  handle(command, leave);
}

async function leave({ options, out, target: getTarget }: Invocation<object>, name?: string): Promise<void> {
  const channel = name === undefined ? undefined : patternArgument(out, name, { existing: true });
  const target = getTarget();
  const credentials = await memberCredentials(target, options, out);
  await withSession({ target, credentials, out, isLongRunning: false }, async (session) => {
    if (channel === undefined) return listMemberships(session, out);
    const { membership } = await callBuiltin(session.call, DELIVERY_CLUSTER, "durable-leave", { channel });
    if (membership === undefined)
      out.item({ kind: "left", channel, wasMember: false }, `You are not a member of #${channel}.`);
    else out.item({ kind: "left", wasMember: true, ...membership }, `Left #${channel}.`);
  });
}

async function listMemberships(session: Session, out: Output): Promise<void> {
  const rows: string[][] = [];
  const readPage = async (args: object) =>
    (await session.call(EndpointName.Delivery, "durable-list" satisfies DeliveryCommand, args)).data;
  for await (const membership of activeMemberships(readPage)) {
    out.item({ kind: "membership", ...membership });
    rows.push([`#${membership.channel}`, membership.state]);
  }
  out.lines(...tableWithHeader(["channel", "state"], rows));
  if (rows.length === 0) out.note("You have no durable memberships. Join a channel with cotal tail --channel NAME.");
}
