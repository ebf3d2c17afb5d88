/** `cotal trace`: shows the delivery status of one of the caller's own messages. */
import { type Command, Option } from "commander";
import type { OwnMessage, Trace } from "../../../shared/sdk/session/types.ts";
import {
  type SearchedRange,
  SentKind,
  type Recipient,
  type RecipientState,
  type TracedMessage,
} from "../../../shared/messaging/contract/delivery-status-shapes.ts";
import { ago, isoTimestamp, withIsoTimestamps } from "../../core/output/time.ts";
import { Exit, UsageError, wholeNumber } from "../../core/exit.ts";
import { memberCredentials } from "../../identity/identity.ts";
import type { Item } from "../../core/output/output.ts";
import { type Invocation, handle } from "../../program.ts";
import { withSession } from "../../core/connection/session.ts";
import { oneLine, plural, table } from "../../core/output/text.ts";
import { peerLabel } from "../../../shared/messaging/client/publish/peer-label.ts";

type Options = { readonly kind?: string; readonly seq?: number };

export function registerTrace(program: Command): void {
  const command = program
    .command("trace <id>")
    .description("Show the delivery status of a message that you sent.")
    .addOption(
      new Option("--kind <kind>", "message kind; use with --seq to find an older message").choices(SentKind.options),
    )
    .option(
      "--seq <n>",
      "sequence number from the --json output of send, dm or ask",
      wholeNumber("--seq", 1, 999_999_999_999_999),
    );
  handle<Options>(command, trace);
}

async function trace({ options, out, target: getTarget }: Invocation<Options>, id = ""): Promise<Exit> {
  const target = getTarget();
  const message = parseMessage(id, options);
  const credentials = await memberCredentials(target, options, out);
  const [result, owner] = await withSession(
    { target, credentials, out, isLongRunning: false },
    async (session) => [await session.proof.trace(message), session.me.principal.owner] as const,
  );
  for (const traced of result.found) out.item(toJson(id, result, traced), ...toLines(result, traced, owner));
  if (result.found.length > 0) return Exit.Done;
  // `looked` lists the ranges of stored messages that were searched.
  out.item({ kind: "trace", id, state: "not-found", looked: result.looked }, ...notFound(result.looked, options));
  return Exit.Refused;
}

function parseMessage(id: string, { kind, seq }: Options): OwnMessage {
  if (id === "")
    throw new UsageError("the message id is empty", { next: "use the id printed by cotal send, dm or ask" });
  if ((kind === undefined) !== (seq === undefined)) {
    throw new UsageError("--kind and --seq must be used together", { next: "pass both or neither" });
  }
  return kind === undefined || seq === undefined ? { id } : { id, kind: SentKind.parse(kind), seq };
}

function toJson(id: string, { asOf }: Trace, { kind: what, ...traced }: TracedMessage): Item {
  const withIsoTimes = (list: readonly Recipient[]) =>
    list.map((recipient) => withIsoTimestamps(recipient, "copiedAt", "deliveredAt", "settledAt"));
  // For a direct message, `recipients` is an array. For a post it is an object, which has a `list` only if the caller
  // may read the channel.
  const recipients = traced["recipients"];
  const list = Array.isArray(recipients) ? withIsoTimes(recipients as Recipient[]) : undefined;
  const channelRecipients = recipients as { readonly list?: readonly Recipient[] } | undefined;
  const page =
    channelRecipients?.list === undefined
      ? recipients
      : { ...channelRecipients, list: withIsoTimes(channelRecipients.list) };
  return {
    ...withIsoTimestamps(traced, "storedAt"),
    kind: "trace",
    id,
    what,
    asOf: isoTimestamp(asOf),
    ...(recipients === undefined ? {} : { recipients: list ?? page }),
  };
}

function toLines({ asOf }: Trace, traced: TracedMessage, owner: string): string[] {
  switch (traced.kind) {
    case "chat": {
      const { channel, recipients, deliveryClass, fanout, seq } = traced;
      const heading = [`#${oneLine(channel)}: ${storedText(traced)}`];
      // `fanout.copied` is the stream sequence up to which posts have been copied to members' inboxes.
      if (seq > fanout.copied) heading.push("  It has not been copied to every inbox yet.");
      if (deliveryClass === "live") {
        heading.push(
          "  This is a live channel: only mentioned peers get a stored copy, and other readers are not tracked.",
        );
      }
      if (!recipients.shown)
        return [
          ...heading,
          `  ${plural(recipients.count, "recipient")}. Only readers of the channel may see their names.`,
        ];
      if (recipients.list.length === 0) return [...heading, "  No member is due a stored copy."];
      const truncated = recipients.whole ? [] : ["  There are more recipients than can be listed."];
      return [...heading, ...recipientTable(recipients.list, asOf, owner), ...truncated];
    }
    case "dm": {
      const noInbox = "  The recipient has no inbox: it was retired, or never had one.";
      const heading = `To ${peerLabel({ id: traced.to }, owner)}: ${storedText(traced)}`;
      return [
        heading,
        ...(traced.recipients.length === 0 ? [noInbox] : recipientTable(traced.recipients, asOf, owner)),
      ];
    }
    case "ask": {
      const { role, request, queue, seq } = traced;
      const taken = request.state === "taken" ? ` by ${oneLine(peerLabel(request.taker, owner))}` : "";
      const when = request.state === "taken" ? ` at ${isoTimestamp(request.at)}` : "";
      const status = request.state === "unknown" ? "no record that it was taken" : `${request.state}${taken}${when}`;
      return [`Request ${seq} to role ${role}: ${status}`, `  ${QUEUE_TEXT[queue]}`];
    }
  }
}

const storedText = ({ storedAt }: { storedAt: number }): string => `stored at ${isoTimestamp(storedAt)}`;

const QUEUE_TEXT = {
  waiting: "It is queued and has not been delivered yet.",
  handed: "It was delivered to a holder, which has not acknowledged it.",
  off: "It has left the queue: it was acknowledged or cancelled.",
  missing: "It is queued, but no one has ever held this role.",
} as const;

const STATE_TEXT: Readonly<Record<RecipientState, string>> = {
  copying: "not copied to the inbox yet",
  waiting: "waiting in the inbox",
  handed: "delivered, not acknowledged",
  unsettled: "delivered; acknowledgement unknown while earlier messages are unacknowledged",
  confirmed: "confirmed: acknowledged by the recipient",
  gone: "no stored copy: handled long ago, removed by a limit or a permission change, or never due",
  ended: "recipient retired; delivery unknown",
  later: "never delivered: the inbox was created after the message",
  unknown: "unknown: search limit reached",
};

function recipientTable(list: readonly Recipient[], asOf: number, owner: string): string[] {
  return table(
    list.map(({ lifecycle, name, state, deliveredAt, settledAt }) => {
      const inbox =
        deliveredAt === undefined && settledAt === undefined ? "" : inboxActivity(asOf, deliveredAt, settledAt);
      // `lifecycle` is `OWNER.ACTOR.UID`.
      const id = lifecycle.slice(0, lifecycle.lastIndexOf("."));
      return [`  ${oneLine(peerLabel({ id, name }, owner))}`, STATE_TEXT[state], inbox];
    }),
  );
}

/** The times are those of the inbox, not of this message. They distinguish a slow reader from one that has stopped. */
const inboxActivity = (asOf: number, deliveredAt: number | undefined, settledAt: number | undefined): string =>
  `inbox: last delivery ${ago(asOf, deliveredAt)}, last ack ${ago(asOf, settledAt)}`;

function notFound(searches: readonly SearchedRange[], { seq }: Options): string[] {
  if (seq !== undefined)
    return [`You have no message with that id at sequence ${seq}. It was deleted or never stored.`];
  return [
    "You have no stored message with that id.",
    ...searches.map(({ kind, messages, fromSeq, whole: isComplete }) =>
      isComplete
        ? `  ${kind}: searched all ${messages}`
        : `  ${kind}: searched the newest ${messages}, back to sequence ${fromSeq}; for an older one use --kind ${kind} --seq N`,
    ),
  ];
}
