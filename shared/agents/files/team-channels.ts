/** Parses a team file's `channels` and `defaults`: who may use each channel, and the channel's settings. */
import { z } from "zod";
import { isChannel } from "../../core/contract/channels.ts";
import { ChannelConfig } from "../../messaging/contract/channel-config.ts";
import { ChannelField, listOf } from "./persona.ts";
import { CHANNEL_RIGHTS, type ChannelRight, type TeamChannels } from "./team-rights.ts";
import { type FieldPath, type YamlFile, parseKnownFields } from "./yaml-file.ts";

export type ChannelSettings = { readonly channel: string; readonly config: ChannelConfig };

const { replayWindow, deliveryClass, description, instructions } = ChannelConfig.shape;
const text = (limit: typeof description) => z.string().trim().pipe(limit.unwrap());
/** Each setting, and what a warning says about a value that it does not accept. */
const SETTINGS = {
  replay: [z.stringbool(), "true or false"],
  replayWindow: [replayWindow, "a duration such as 30m, 24h or 7d"],
  deliveryClass: [deliveryClass, "live or durable"],
  description: [text(description), `text of at most ${description.unwrap().maxLength} characters`],
  instructions: [text(instructions), `text of at most ${instructions.unwrap().maxLength} characters`],
} as const;

const Setting = z.unknown().optional();
const Members = listOf(z.string()).default([]);
const Defaults = z.object({ replay: Setting, replayWindow: Setting, deliveryClass: Setting });
const ChannelFields = z.object({
  subscribe: Members,
  allowSubscribe: Members,
  allowPublish: Members,
  description: Setting,
  instructions: Setting,
  ...Defaults.shape,
});

type Channels = { readonly channelsOf: (agent: string) => TeamChannels; readonly settings: ChannelSettings[] };

export function parseChannels(
  yaml: YamlFile,
  fields: { readonly channels: Readonly<Record<string, unknown>>; readonly defaults?: unknown },
  agents: readonly string[],
): Channels {
  const shared = parseKnownFields(yaml, Defaults, fields.defaults ?? {}, ["defaults"]);
  const defaults = parseSettings(yaml, shared, ["defaults"]);
  const settings: ChannelSettings[] = [];
  const parsed = Object.entries(fields.channels).map(([name, entry]) => {
    const path = ["channels", name];
    const members = parseKnownFields(yaml, ChannelFields, entry ?? {}, path);
    for (const list of CHANNEL_RIGHTS) {
      const unknown = members[list].find((member) => !agents.includes(member));
      if (unknown !== undefined) throw yaml.error([...path, list], `${unknown} is not listed under agents`);
    }
    const channel = yaml.parse(ChannelField, name, path);
    const config = { ...defaults, ...parseSettings(yaml, members, path) };
    if (Object.keys(config).length > 0) {
      if (isChannel(channel)) settings.push({ channel, config });
      else yaml.warnings.push(yaml.describe(path, "settings have no effect on a pattern; list the channel itself"));
    }
    return { channel, members };
  });
  const channelsOf = (agent: string): TeamChannels => {
    const naming = (list: ChannelRight): string[] =>
      parsed.filter(({ members }) => members[list].includes(agent)).map(({ channel }) => channel);
    const [subscribe, allowPublish] = [naming("subscribe"), naming("allowPublish")];
    const allowSubscribe = [...new Set([...subscribe, ...naming("allowSubscribe")])];
    return { listed: parsed.map(({ channel }) => channel), granted: { subscribe, allowSubscribe, allowPublish } };
  };
  return { channelsOf, settings };
}

/** Settings give no rights, so an invalid one is left out with a warning and does not stop the team. */
function parseSettings(yaml: YamlFile, given: Readonly<Record<string, unknown>>, path: FieldPath): ChannelConfig {
  const config: ChannelConfig = {};
  for (const [name, [schema, expected]] of Object.entries(SETTINGS)) {
    if (given[name] === undefined) continue;
    const result = schema.safeParse(given[name]);
    if (result.success) config[name] = result.data;
    else yaml.warnings.push(yaml.describe([...path, name], `this value has no effect; expected ${expected}`));
  }
  return config;
}
