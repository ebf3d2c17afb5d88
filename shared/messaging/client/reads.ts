/**
 * Reads that services perform for clients, which cannot access storage directly. The provisioner serves the space
 * settings; the delivery service serves channels, roster, frontier and history.
 *
 * A failed read or malformed reply is always an error, never an empty result (§6).
 */
import type { z } from "zod";
import { malformedReply } from "../../core/contract/errors.ts";
import { eachPage } from "../../core/async/each-page.ts";
import { EndpointName } from "../../endpoints/contract/wire/grammar.ts";
import {
  ChannelsAnswer,
  FrontierAnswer,
  type HistoryArgs,
  HistoryAnswer,
  type RosterArgs,
  RosterAnswer,
} from "../contract/reads-shapes.ts";
import type { Call } from "../../endpoints/client/caller.ts";
import { SpaceAnswer } from "../../core/contract/space-settings.ts";
import type { ReadCommand } from "../../endpoints/client/builtin-digests.ts";

type Channels = z.infer<typeof ChannelsAnswer>;

export type Reads = {
  readonly space: () => Promise<z.infer<typeof SpaceAnswer>>;
  /** Lists all registered channels, sorted by name. */
  readonly channels: () => Promise<Pick<Channels, "defaults" | "channels">>;
  readonly frontier: (channel: string) => Promise<z.infer<typeof FrontierAnswer>>;
  readonly roster: (args: z.infer<typeof RosterArgs>) => Promise<z.infer<typeof RosterAnswer>>;
  readonly history: (args: z.infer<typeof HistoryArgs>) => Promise<z.infer<typeof HistoryAnswer>>;
};

export function createReads(call: Call, deadlineMs: number): Reads {
  const read = async <Answer extends z.ZodType>(
    command: ReadCommand | "space",
    args: unknown,
    replySchema: Answer,
  ): Promise<z.output<Answer>> => {
    const endpoint = command === "space" ? EndpointName.Provisioner : EndpointName.Delivery;
    const { data } = await call(endpoint, command, args, { deadlineMs });
    const parsed = replySchema.safeParse(data);
    if (parsed.success) return parsed.data;
    throw malformedReply(`the reply to ${command} is malformed`);
  };
  return {
    space: () => read("space", {}, SpaceAnswer),
    channels: async () => {
      const byName = new Map<string, Channels["channels"][number]>();
      let defaults: Channels["defaults"] = {};
      const stuck = () => malformedReply("the channel list's cursor did not advance");
      for await (const page of eachPage((at) => read("channels", at, ChannelsAnswer), stuck)) {
        // A channel that changes during paging appears again. The later entry wins.
        for (const entry of page.channels) byName.set(entry.channel, entry);
        ({ defaults } = page);
      }
      return { defaults, channels: [...byName.values()].toSorted((a, b) => (a.channel < b.channel ? -1 : 1)) };
    },
    frontier: (channel) => read("frontier", { channel }, FrontierAnswer),
    roster: (args) => read("roster", args, RosterAnswer),
    history: (args) => read("history", args, HistoryAnswer),
  };
}
