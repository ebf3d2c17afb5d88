/**
 * Builds and validates outgoing messages (§5).
 *
 * Invariants
 * 1. A message has exactly one routing field: `channel` for a post (`chat`), `to` for a direct message (`dm`) or
 *    `toService` for a role request (`ask`). Its sender is the session's principal, and its id is new and unguessable.
 * 2. Wildcard channels and reserved subjects are rejected. Role names are used as given (§3).
 */
import type { Destination } from "../../contract/recipients-shapes.ts";
import { badRequest } from "../../../core/contract/errors.ts";
import { concreteChannel } from "../../../core/contract/channels.ts";
import { MAX_NAME_LENGTH } from "../../../core/contract/grammar.ts";
import { type Principal, type RandomBytes, dotForm, generateNonce } from "../../../core/contract/principals.ts";
import { RESERVED_PREFIXES, isReservedSubject, spaceSubjects } from "../../../core/contract/subjects.ts";
import { spaceNames } from "../../../core/contract/names.ts";
import { type CotalMessage, checkMessage } from "../../contract/message.ts";
import { type Part, text, withWellFormedText } from "../../contract/parts.ts";
import type { Identity } from "../../../identity/client/identity.ts";
import { warnOfLargeIntegers } from "./large-integer-warning.ts";
import { checkFileSizes } from "./file-sizes.ts";

/** A message body: plain text or a list of parts. */
export type Content = string | readonly Part[];

/** The parts are not validated yet. */
export const partsOf = (content: Content): readonly Part[] =>
  withWellFormedText(typeof content === "string" ? [text(content)] : content);

/** Options of `session.send`, `dm` and `ask`. */
export type MessageOptions = {
  /**
   * Names of peers to notify, case-insensitive. For a text body, defaults to each `@name` in the text. At most 64 may be
   * names that the text does not mention.
   */
  readonly mentions?: readonly string[];
  /** The id of the message that this one answers. */
  readonly replyTo?: string;
  /** An id that groups related messages into a conversation. */
  readonly contextId?: string;
};

export type Outgoing = {
  readonly id: string;
  readonly kind: "chat" | "dm" | "ask";
  readonly destination: Destination;
  readonly subject: string;
  readonly stream: string;
  readonly payload: string;
};

export type Composer = {
  readonly chat: (channel: string, content: Content, options?: MessageOptions) => Outgoing;
  readonly dm: (to: Principal, content: Content, options?: MessageOptions) => Outgoing;
  readonly ask: (role: string, content: Content, options?: MessageOptions) => Outgoing;
};

export const MAX_MENTIONS = 64;
const MAX_CACHED_CHANNELS = 256;

export function createComposer(identity: Identity, random: RandomBytes, now: () => number): Composer {
  const subjects = spaceSubjects(identity.space);
  const names = spaceNames(identity.space);
  const from = {
    id: identity.id,
    name: identity.name,
    ...(identity.role === undefined ? {} : { role: identity.role }),
  };
  const channels = new Map<string, { readonly channel: string; readonly subject: string }>();
  const target = (channelName: string): { readonly channel: string; readonly subject: string } => {
    const cached = channels.get(channelName);
    if (cached !== undefined) return cached;
    const channel = publishChannel(channelName);
    const entry = { channel, subject: subjects.chat(identity.principal, channel) };
    if (channels.size >= MAX_CACHED_CHANNELS) channels.clear();
    channels.set(channelName, entry);
    return entry;
  };
  const build = (route: Partial<CotalMessage>, content: Content, options: MessageOptions): CotalMessage => {
    const mentions = mentionsOf(content, options.mentions);
    const message: CotalMessage = {
      id: generateNonce(random),
      ts: now(),
      space: identity.space,
      from,
      ...route,
      ...(mentions.length === 0 ? {} : { mentions }),
      // Validated below, because JavaScript callers can pass anything.
      parts: partsOf(content) as Part[],
      ...(options.replyTo === undefined ? {} : { replyTo: options.replyTo }),
      ...(options.contextId === undefined ? {} : { contextId: options.contextId }),
    };
    checkMessage(message);
    checkFileSizes(message.parts);
    warnOfLargeIntegers(message.parts);
    checkMentionCount(message);
    return message;
  };
  const toOutgoing = (destination: Destination, subject: string, stream: string, message: CotalMessage): Outgoing => ({
    id: message.id,
    kind: destination.kind,
    destination,
    subject,
    stream,
    payload: JSON.stringify(message),
  });
  return {
    chat: (channelName, content, options = {}) => {
      const { channel, subject } = target(channelName);
      return toOutgoing({ kind: "chat", channel }, subject, names.chat, build({ channel }, content, options));
    },
    dm: (to, content, options = {}) =>
      toOutgoing(
        { kind: "dm", to: dotForm(to) },
        subjects.inst(to, identity.principal),
        names.dm,
        build({ to: dotForm(to) }, content, options),
      ),
    ask: (role, content, options = {}) =>
      toOutgoing(
        { kind: "ask", role },
        subjects.svc(role, identity.principal),
        names.task,
        build({ toService: role }, content, options),
      ),
  };
}

/** Validates a channel for publishing: no wildcards and no reserved prefix (§3). */
function publishChannel(channelName: string): string {
  if (typeof channelName !== "string")
    throw badRequest("the channel must be a string", "use a channel name such as team.backend");
  if (isReservedSubject(channelName)) {
    throw badRequest(
      `cannot publish under the reserved prefixes ${RESERVED_PREFIXES.join(" ")}`,
      "use a channel name such as team.backend",
    );
  }
  return concreteChannel(channelName);
}

function mentionsOf(content: Content, explicit: readonly string[] | undefined): string[] {
  const names = explicit ?? (typeof content === "string" ? extractMentions(content) : []);
  if (names.length === 0) return [];
  return [...new Set(names.map(normaliseMention))];
}

/** Names in the text do not count, so that a text mentions the same peers with and without an attached file. */
function checkMentionCount({ mentions = [], parts }: CotalMessage): void {
  if (mentions.length <= MAX_MENTIONS) return;
  const inText = new Set(parts.flatMap((part) => (part.kind === "text" ? extractMentions(part.text) : [])));
  const added = mentions.filter((name) => !inText.has(name)).length;
  if (added <= MAX_MENTIONS) return;
  throw badRequest(
    `the mentions option can add at most ${MAX_MENTIONS} peers to those in the text, but it adds ${added}`,
  );
}

function normaliseMention(name: unknown): string {
  if (typeof name !== "string") throw badRequest("a mention must be a string");
  const bare = (name.startsWith("@") ? name.slice(1) : name).toLowerCase();
  if (bare === "" || bare.length > MAX_NAME_LENGTH) throw badRequest("a mention must be a name of 1 to 128 characters");
  return bare;
}

/** Matches `@name` at the start of a word, so not in an address such as a@b. */
const MENTION = /(?<![\p{L}\p{N}_@.-])@([\p{L}\p{N}_](?:[\p{L}\p{N}_-]{0,126}[\p{L}\p{N}_])?)/gu;

export function extractMentions(content: string): string[] {
  if (!content.includes("@")) return [];
  const names = new Set<string>();
  for (const match of content.matchAll(MENTION)) names.add((match[1] ?? "").toLowerCase());
  return [...names];
}
