/**
 * Generates the JSON Schemas in docs/schema from the Zod schemas of the contracts. Messages use draft-07, as §5
 * requires. The others use 2020-12, like contracts.
 *
 * The output is more lenient than Zod in two ways. It does not restrict the characters of a holder's name in
 * take-request.json, and it counts string lengths in code points rather than UTF-16 units.
 */
import { z } from "zod";
import { AnycastNotice, AnycastStatus, TakeReply, TakeRequest } from "../../shared/messaging/contract/anycast.ts";
import { ChannelConfig, ChannelDefaults } from "../../shared/messaging/contract/channel-config.ts";
import { EndpointEvent, EndpointReply, EndpointRequest } from "../../shared/endpoints/contract/wire/envelope.ts";
import { SpaceSettings } from "../../shared/core/contract/space-settings.ts";
import { LivenessAnswer } from "../../shared/messaging/contract/liveness.ts";
import { CotalMessage } from "../../shared/messaging/contract/message.ts";
import { ArtifactPart, DataPart, ExtensionPart, Part, TextPart } from "../../shared/messaging/contract/parts.ts";
import {
  AgentCard,
  AgentSkill,
  Presence,
  PresenceCondition,
  PresenceRuntime,
} from "../../shared/messaging/contract/presence.ts";
import { type Generated } from "./generated.ts";
import { EndpointRef } from "../../shared/core/contract/principals.ts";

export const SCHEMA_FOLDER = "docs/schema";

type Draft = "draft-07" | "draft-2020-12";

type SchemaRow = {
  readonly file: string;
  readonly schema: z.ZodType;
  readonly draft: Draft;
  readonly title: string;
  readonly description: string;
};

const ROWS: readonly SchemaRow[] = [
  {
    file: "message.json",
    schema: CotalMessage,
    draft: "draft-07",
    title: "CotalMessage",
    description:
      "A delivery message (§5): exactly one of channel, to and toService. Unknown fields are allowed and ignored.",
  },
  {
    file: "presence.json",
    schema: Presence,
    draft: "draft-2020-12",
    title: "Presence",
    description: "An actor's self-reported presence record (§6).",
  },
  {
    file: "agent-card.json",
    schema: AgentCard,
    draft: "draft-2020-12",
    title: "AgentCard",
    description: "The identity record inside a presence record (§6). Advisory only.",
  },
  {
    file: "channel-config.json",
    schema: ChannelConfig,
    draft: "draft-2020-12",
    title: "ChannelConfig",
    description: "One channel's settings in the registry (§7).",
  },
  {
    file: "channel-defaults.json",
    schema: ChannelDefaults,
    draft: "draft-2020-12",
    title: "ChannelDefaults",
    description: "The space-wide defaults of the registry (§7).",
  },
  {
    file: "space-settings.json",
    schema: SpaceSettings,
    draft: "draft-2020-12",
    title: "SpaceSettings",
    description: "A space's settings, stored in the channel registry. Unknown fields are rejected.",
  },
  {
    file: "endpoint-request.json",
    schema: EndpointRequest,
    draft: "draft-2020-12",
    title: "EndpointRequest",
    description: "The request envelope of a command (§13.3).",
  },
  {
    file: "endpoint-reply.json",
    schema: EndpointReply,
    draft: "draft-2020-12",
    title: "EndpointReply",
    description: "The reply envelope of a command (§13.3). A missing error outcome means unknown.",
  },
  {
    file: "endpoint-event.json",
    schema: EndpointEvent,
    draft: "draft-2020-12",
    title: "EndpointEvent",
    description: "An event that an instance publishes (§13.3). It is informational and must not trigger side effects.",
  },
  {
    file: "liveness-answer.json",
    schema: LivenessAnswer,
    draft: "draft-2020-12",
    title: "LivenessAnswer",
    description: "The reply to a liveness probe (§6.1).",
  },
  {
    file: "take-request.json",
    schema: TakeRequest,
    draft: "draft-2020-12",
    title: "TakeRequest",
    description: "A holder's request to take an anycast request (§8.1).",
  },
  {
    file: "take-reply.json",
    schema: TakeReply,
    draft: "draft-2020-12",
    title: "TakeReply",
    description: "The answer to a take (§8.1).",
  },
  {
    file: "anycast-status.json",
    schema: AnycastStatus,
    draft: "draft-2020-12",
    title: "AnycastStatus",
    description: "The status of an anycast request, as reported to its sender (§8.1).",
  },
  {
    file: "anycast-notice.json",
    schema: AnycastNotice,
    draft: "draft-2020-12",
    title: "AnycastNotice",
    description: "The data part of the notice a sender gets when a holder took its request (§8.1).",
  },
];

/** Schemas that are emitted as named definitions instead of inline. */
const DEFINITIONS: Readonly<Record<string, z.ZodType>> = {
  Part,
  TextPart,
  DataPart,
  ArtifactPart,
  ExtensionPart,
  Json: DataPart.shape.data,
  EndpointRef,
  AgentCard,
  AgentSkill,
  PresenceCondition,
  PresenceRuntime,
};

export function schemaDocument({ schema, draft, title, description }: SchemaRow): object {
  // Zod's `.meta()` would modify the global registry, so use a local one.
  const names = z.registry<{ id: string }>();
  for (const [id, shape] of Object.entries(DEFINITIONS)) if (shape !== schema) names.add(shape, { id });
  const { $schema, ...rest } = z.toJSONSchema(schema, { target: draft, metadata: names });
  return { $schema, title, description, ...rest };
}

export function generateSchemas(): Generated[] {
  return ROWS.map((row) => ({
    file: `${SCHEMA_FOLDER}/${row.file}`,
    text: `${JSON.stringify(schemaDocument(row), undefined, 2)}\n`,
  }));
}
