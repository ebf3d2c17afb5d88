/** Shows, sets and previews retention limits for chat, direct messages and offline copies (§8). */
import type { z } from "zod";
import { historyLimits, setHistoryLimits } from "../../../shared/core/broker/streams/limits.ts";
import { previewLimits } from "./limits-preview.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import type { SpaceNames } from "../../../shared/core/contract/names.ts";
import type {
  LimitStore,
  LimitsPreviewAnswer,
  LimitsSetArgs,
} from "../../../shared/spaces/contract/provisioner-shapes.ts";
import type { SpaceContext } from "../context.ts";

type LimitsChange = z.infer<typeof LimitsSetArgs>;

const streamOf = (names: SpaceNames): Readonly<Record<LimitStore, string>> => ({
  chat: names.chat,
  dm: names.dm,
  delivery: names.dlv,
});

export async function limitsShow({ store, names }: SpaceContext) {
  const streams = streamOf(names);
  const [chat, dm, delivery] = await Promise.all([
    historyLimits(store, streams.chat),
    historyLimits(store, streams.dm),
    historyLimits(store, streams.delivery),
  ]);
  return { chat, dm, delivery };
}

/** `args.store` selects the stream. Omitted limits are unchanged. Lowering one deletes the excess messages at once. */
export async function limitsSet(context: SpaceContext, args: LimitsChange) {
  const stream = streamOf(context.names)[args.store];
  const { after } = await resolveChange(context, stream, args);
  await setHistoryLimits(context.store, stream, after);
  return limitsShow(context);
}

const MAX_LISTED_SUBJECTS = 100;

/** Reports what `limitsSet` would delete, without changing anything. */
export async function limitsPreview(context: SpaceContext, args: LimitsChange): Promise<LimitsPreviewAnswer> {
  const { store, names, subjects: spaceSubjects } = context;
  const stream = streamOf(names)[args.store];
  const { before, after } = await resolveChange(context, stream, args);
  const filter = { chat: spaceSubjects.chatAll, dm: spaceSubjects.instAll, delivery: spaceSubjects.dlvAll }[args.store];
  // `whole` is false if the scan reached its limit. `most` lists the subjects that would lose the most messages.
  const { subjects, whole } = await previewLimits(store, stream, after, { filter });
  // The filter ends in `>`. Subjects are reported without the prefix before it, which they all share.
  const prefixLength = filter.length - 1;
  return {
    store: args.store,
    before,
    after,
    messages: subjects.reduce((sum, { messages }) => sum + messages, 0),
    subjects: subjects.length,
    most: subjects
      .slice(0, MAX_LISTED_SUBJECTS)
      .map(({ subject, ...rest }) => ({ of: subject.slice(prefixLength, prefixLength + 300), ...rest })),
    whole,
  };
}

async function resolveChange({ store }: SpaceContext, stream: string, { maxAgeSeconds, maxPerSubject }: LimitsChange) {
  if (maxAgeSeconds === undefined && maxPerSubject === undefined) {
    throw badRequest("nothing to set", "give an age, a count or both; use none to remove a limit");
  }
  const before = await historyLimits(store, stream);
  const after = {
    maxAgeSeconds: maxAgeSeconds === undefined ? before.maxAgeSeconds : maxAgeSeconds,
    maxPerSubject: maxPerSubject === undefined ? before.maxPerSubject : maxPerSubject,
  };
  return { before, after };
}
