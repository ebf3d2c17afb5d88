/** Schemas of the `recipients` read, which reports whether anyone is there to receive a message. */
import { z } from "zod";
import { isChannel } from "../../core/contract/channels.ts";
import { MAX_NAME_LENGTH, ROLE_TOKEN } from "../../core/contract/grammar.ts";
import { parseDotForm } from "../../core/contract/principals.ts";

const principalId = z.string().refine((text) => parseDotForm(text) !== undefined, "not in the form owner.actor");

export const Destination = z.union([
  z.strictObject({ kind: z.literal("chat"), channel: z.string().refine(isChannel, "not a concrete channel") }),
  z.strictObject({ kind: z.literal("dm"), to: principalId }),
  z.strictObject({ kind: z.literal("ask"), role: z.string().regex(ROLE_TOKEN) }),
]);

export const RecipientsArgs = z.union([
  ...Destination.options,
  /** Finds actors of the caller's own owner, by the `ACTOR` part of their address or the name in their grant. */
  z.strictObject({ kind: z.literal("name"), name: z.string().min(1).max(MAX_NAME_LENGTH) }),
]);
export type RecipientsArgs = z.infer<typeof RecipientsArgs>;

/** Where a message goes: a channel, an actor (`owner.actor`) or a role. */
export type Destination = Exclude<RecipientsArgs, { kind: "name" }>;

/** Why an audience is `none` or `unknown`. Later versions may add reasons. */
export const AudienceReason = {
  /** `none`: the actor was retired. */
  Retired: "retired",
  /** `unknown`: the channel has no other members, but an online peer could be subscribed without a membership. */
  NoMembers: "no-members",
  /** `unknown`: the channel records no members, because it is live-only or the space is open. */
  LiveOnly: "live-only",
  /** `unknown`: the credential may not read the channel, or may not call `recipients`. */
  NotPermitted: "not-permitted",
  /** `unknown`: the lookup failed, was too slow or exceeded a limit. */
  Unavailable: "unavailable",
} as const;

/** Whether anyone is there to receive a message. It is not a delivery confirmation. */
export const Audience = z.looseObject({
  /**
   * - `online`: at least one recipient is online in the roster.
   * - `offline`: recipients exist and the message is stored for them, but none is online in the roster.
   * - `none`: there is no recipient. A direct message will never be read, a channel post is only in the history, and
   *   a role request waits for the role's first holder. Observers do not count as recipients.
   * - `unknown`: see `reason`.
   */
  state: z.enum(["online", "offline", "none", "unknown"]),
  /** One of `AudienceReason`. */
  reason: z.string().optional(),
});
export type Audience = Readonly<z.infer<typeof Audience>>;

/** The reply to a lookup by name: matching actors that have an inbox. */
export const NamedActors = z.looseObject({ actors: z.array(z.string()) });

export const RecipientsAnswer = z.union([Audience, NamedActors]);
export type RecipientsAnswer = z.infer<typeof RecipientsAnswer>;
