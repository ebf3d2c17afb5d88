/** `cotal.post`: posts to a channel once. The message's id is the step's request id. */
import { entriesAfter } from "../../../shared/core/broker/storage/reads.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import { extractMentions } from "../../../shared/messaging/client/publish/compose.ts";
import { concreteChannel } from "../../../shared/core/contract/channels.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { encodeJson, isObject, parseJson } from "../../../shared/core/contract/json.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { spaceSubjects } from "../../../shared/core/contract/subjects.ts";
import type { CotalMessage } from "../../../shared/messaging/contract/message.ts";
import { text } from "../../../shared/messaging/contract/parts.ts";
import { checkAdmission } from "../runs/admission.ts";
import type { Store } from "../store/store.ts";
import { type Effect, succeeded } from "./effect.ts";

export const post: Effect<"post"> = {
  // A later `wait` in this channel may be for the answer.
  prepare: async (_run, { input }) => ({ channel: concreteChannel(input.channel) }),
  advance: async ({ host: { store }, admission, row, client }, { input, requestId: id, resumed, startedAt }) => {
    const { space, identity } = admission;
    const channel = concreteChannel(input.channel);
    const subject = spaceSubjects(space).chat(identity, channel);
    // The broker deduplicates for only two minutes, so a resumed step looks for its own message first.
    if (resumed && (await isStored(store, subject, id))) return succeeded({ id });
    if (!(await checkAdmission(store, admission)).mayPost(channel)) throw channelDenied("post to", channel);
    const mentions = extractMentions(input.text);
    const message: CotalMessage = {
      id,
      ts: startedAt,
      space,
      from: { id: dotForm(identity), name: `run-${row.runId}` },
      channel,
      ...(mentions.length > 0 && { mentions }),
      parts: [text(input.text)],
    };
    const { append } = createWriter((await client()).connection);
    const write = [spaceNames(space).chat, subject, encodeJson(message)] as const;
    const { duplicate } = await append(...write, { msgId: id });
    // The broker deduplicates across senders, so the duplicate may be someone else's. If so, post without `msgId`.
    if (duplicate && !(await isStored(store, subject, id))) await append(...write);
    return succeeded({ id });
  },
};

export const channelDenied = (action: string, channel: string): CotalError =>
  notExecuted(
    ErrorCode.PermissionDenied,
    `the run may not ${action} #${channel}`,
    "start it as an actor that has this permission",
  );

async function isStored({ nc, space }: Store, subject: string, id: string): Promise<boolean> {
  for await (const { data } of entriesAfter(nc, { stream: spaceNames(space).chat, filter: subject, after: 0 })) {
    const message = parseJson(data);
    if (isObject(message) && message["id"] === id) return true;
  }
  return false;
}
