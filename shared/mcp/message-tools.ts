/** Tools that send and read messages. */
import { z } from "zod";
import { describeAudience } from "../messaging/client/publish/audience.ts";
import type { MessageOptions } from "../messaging/client/publish/compose.ts";
import { concreteChannel } from "../core/contract/channels.ts";
import { countFitting, formatObject, jsonLine, messageLines } from "./format.ts";
import { describeMissingRole } from "./missing-role.ts";
import { type SentByTool, type Tool, defineTool, isNotObserver, withoutAtSign } from "./tool.ts";
import { MAX_WAIT_SECONDS } from "./wait-limit.ts";

const DEFAULT_LIMIT = 20;

const Text = z.string().min(1);
const ReplyTo = z.string().optional().describe("Id of the message you are answering");
const Limit = z.int().min(1).max(100).optional();

export const MESSAGE_TOOLS: readonly Tool[] = [
  defineTool({
    name: "cotal_send",
    description: "Post to a channel's members. `mentions` names peers who should notice it.",
    input: z.object({ channel: z.string(), text: Text, replyTo: ReplyTo, mentions: z.array(z.string()).optional() }),
    allowed: ({ allowPublish }) => allowPublish.length > 0,
    run: async ({ channel, text, replyTo, mentions }, { session }) => {
      const sent = await session.send(channel, text, messageOptions(replyTo, mentions));
      return formatSent(sent, { channel: concreteChannel(channel) });
    },
  }),
  defineTool({
    name: "cotal_dm",
    description: "Send a direct message. To answer a dm or request, use its `from` as `to`.",
    input: z.object({ to: z.string().describe("Name or id"), text: Text, replyTo: ReplyTo }),
    allowed: isNotObserver,
    run: async ({ to, text, replyTo }, { session, peers, resolveRecipient }) => {
      const [id, options] = [await resolveRecipient(withoutAtSign(to)), messageOptions(replyTo)];
      const sending = peers?.send({ agent: id }, text, options.replyTo) ?? session.dm(id, text, options);
      return formatSent(await sending, { to: id });
    },
  }),
  defineTool({
    name: "cotal_anycast",
    description: "Send a request to one holder of a role. Any answer arrives in your inbox.",
    input: z.object({ role: z.string(), text: Text }),
    allowed: isNotObserver,
    run: async ({ role, text }, { session, peers }) => {
      const sent = await (peers?.send({ role }, text) ?? session.ask(role, text));
      const problem = sent.audience.state === "none" ? await describeMissingRole(session, role) : undefined;
      return formatSent(sent, { role, problem });
    },
  }),
  defineTool({
    name: "cotal_inbox",
    description: "Get unread messages and mark them read. Set waitSeconds to wait for one.",
    input: z.object({ limit: Limit, waitSeconds: z.number().min(0).max(MAX_WAIT_SECONDS).optional() }),
    allowed: isNotObserver,
    run: async ({ limit = DEFAULT_LIMIT, waitSeconds = 0 }, { inbox, signal, onResponse, describeOtherHolders }) => {
      const { lines, more, settle } = await inbox.read(limit, waitSeconds * 1000, signal);
      const warning = more ? undefined : await describeOtherHolders?.(lines.length === 0);
      // The messages are acknowledged only once the response has been written. Otherwise they are requeued.
      onResponse(settle);
      if (lines.length === 0) return warning ?? "No unread messages.";
      if (warning !== undefined) return [...lines, jsonLine({ warning })].join("\n");
      return [...lines, ...(more ? [jsonLine({ more })] : [])].join("\n");
    },
  }),
  defineTool({
    name: "cotal_history",
    description: "Read a channel's latest posts, oldest first.",
    input: z.object({ channel: z.string(), limit: Limit }),
    readOnly: true,
    allowed: ({ allowSubscribe }) => allowSubscribe.length > 0,
    run: async ({ channel, limit = DEFAULT_LIMIT }, { session }) => {
      const items = await session.history(channel, { limit });
      if (items.length === 0) return "No posts.";
      const newestFirst = items
        .toReversed()
        .map((item) => messageLines(item, session.me.principal.owner).next().value ?? "");
      const omitted = newestFirst.splice(countFitting(newestFirst)).length;
      return [...newestFirst.toReversed(), ...(omitted > 0 ? [jsonLine({ omitted })] : [])].join("\n");
    },
  }),
];

function messageOptions(replyTo: string | undefined, mentions: readonly string[] = []): MessageOptions {
  // Models often fill optional arguments with empty values.
  return {
    ...(replyTo === undefined || replyTo === "" ? {} : { replyTo }),
    ...(mentions.length === 0 ? {} : { mentions }),
  };
}

function formatSent(sent: SentByTool, destination: object): string {
  const { id, audience, waitsFor, next } = sent;
  const note = audience.state === "online" ? undefined : describeAudience(sent);
  return formatObject({ id, ...destination, audience: audience.state, note, waitsFor, next });
}
