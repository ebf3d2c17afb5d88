/**
 * Channel name and pattern rules, shared by ACLs, subscriptions and grants (§3, §7).
 *
 * Invariants
 * 1. `*` and `>` are wildcards only as complete segments, and `>` only as the last segment.
 * 2. Matching is identical to the broker's. In particular, `team.>` does not match `team` (§7).
 * 3. Only concrete channels can be published to or used as registry keys.
 * 4. A channel or pattern has at most 4096 characters.
 */
import { CHANNEL_SEGMENT, MAX_CHANNEL_LENGTH, UNSAFE_CHARACTER } from "./grammar.ts";
import { badRequest } from "./errors.ts";
import { keepStart } from "./shorten.ts";

/** Maps every character outside `[A-Za-z0-9_-]` to `_` (§3). Lossy; never decoded back. */
export function sanitizeToken(token: string): string {
  return token.replace(UNSAFE_CHARACTER, "_");
}

/** Throws if sanitising would leave no letter or digit, because all such names of one length would be the same name. */
export function assertHasLetterOrDigit(token: string): void {
  const sanitized = sanitizeToken(token);
  if (sanitized === token || /[A-Za-z0-9]/.test(sanitized)) return;
  throw badRequest(
    `the name ${quote(token)} would become ${quote(sanitized)}, as would other names without ASCII letters or digits`,
    `choose a name with ASCII letters or digits; to keep using the existing one, write ${quote(sanitized)}`,
  );
}

/** `existing` skips `assertHasLetterOrDigit`, so that a channel older than that rule can still be read or left. */
export type ChannelOptions = { readonly existing?: boolean };

/**
 * Normalises user input to a concrete channel: strips a leading `#` and sanitises each segment. Rejects wildcards,
 * empty segments and names over 4096 characters.
 */
export function concreteChannel(text: string, options: ChannelOptions = {}): string {
  const channel = channelPattern(text, options);
  if (!isConcrete(channel)) {
    throw badRequest(
      `${quote(text)} is a pattern, but a single channel is required`,
      "name one channel, such as team.backend",
    );
  }
  return channel;
}

/** Normalises user input to a channel or pattern, preserving wildcard segments. */
export function channelPattern(text: string, { existing = false }: ChannelOptions = {}): string {
  const bare = text.startsWith("#") ? text.slice(1) : text;
  if (bare.length === 0) throw badRequest("the channel is empty", "name a channel, such as general");
  if (bare.length > MAX_CHANNEL_LENGTH) {
    throw badRequest(
      `the channel has ${bare.length} characters, over the limit of ${MAX_CHANNEL_LENGTH}`,
      "choose a shorter name",
    );
  }
  const segments = bare.split(".");
  const last = segments.length - 1;
  return segments
    .map((segment, index) => {
      if (segment === "") {
        throw badRequest(`${quote(text)} has an empty segment`, "write it like team.backend");
      }
      if (segment === "*") return segment;
      if (segment === ">") {
        if (index !== last) {
          throw badRequest(`in ${quote(text)} the > is not the last segment`, "write it like team.>");
        }
        return segment;
      }
      if (!existing) assertHasLetterOrDigit(segment);
      return sanitizeToken(segment);
    })
    .join(".");
}

/** Whether the text is a valid channel without wildcards. Never throws. */
export function isChannel(text: string): boolean {
  return (
    text.length > 0 &&
    text.length <= MAX_CHANNEL_LENGTH &&
    text.split(".").every((segment) => CHANNEL_SEGMENT.test(segment))
  );
}

export function isChannelPattern(text: string): boolean {
  if (text.length === 0 || text.length > MAX_CHANNEL_LENGTH) return false;
  const segments = text.split(".");
  return segments.every(
    (segment, index) =>
      segment === "*" || (segment === ">" && index === segments.length - 1) || CHANNEL_SEGMENT.test(segment),
  );
}

export function isConcrete(pattern: string): boolean {
  return !pattern.split(".").some((segment) => segment === "*" || segment === ">");
}

/** A family is one or more concrete segments followed by `>` (§7). A bare `>` is not a family. */
export function isFamily(pattern: string): boolean {
  const segments = pattern.split(".");
  return segments.length > 1 && segments.at(-1) === ">" && isConcrete(segments.slice(0, -1).join("."));
}

/** Whether the pattern matches a concrete channel, by NATS wildcard rules. */
export function matches(pattern: string, channel: string): boolean {
  if (pattern === channel) return true;
  const want = pattern.split(".");
  const have = channel.split(".");
  for (const [index, segment] of want.entries()) {
    if (segment === ">") return have.length > index;
    if (index >= have.length) return false;
    if (segment !== "*" && segment !== have[index]) return false;
  }
  return want.length === have.length;
}

/** Whether `outer` matches every channel that `inner` matches. For example, `perm.*` does not contain `perm.>`. */
export function contains(outer: string, inner: string): boolean {
  const want = outer.split(".");
  const have = inner.split(".");
  for (const [index, segment] of want.entries()) {
    if (segment === ">") return have.length > index;
    const other = have[index];
    if (other === undefined || other === ">") return false;
    if (segment !== "*" && segment !== other) return false;
  }
  return want.length === have.length;
}

/** Whether some channel matches both patterns. */
export function overlap(first: string, second: string): boolean {
  const [a, b] = [first.split("."), second.split(".")];
  for (const [index, segment] of a.entries()) {
    const otherSegment = b[index];
    if (otherSegment === undefined) return false;
    if (segment === ">" || otherSegment === ">") return true;
    if (segment !== "*" && otherSegment !== "*" && segment !== otherSegment) return false;
  }
  return a.length === b.length;
}

/** The pattern that matches exactly what both patterns match, or `undefined` if they do not overlap. */
export function intersection(first: string, second: string): string | undefined {
  if (!overlap(first, second)) return undefined;
  const [a, b] = [first.split("."), second.split(".")];
  const common: string[] = [];
  for (const [index, segment] of a.entries()) {
    const other = b[index] ?? "";
    if (segment === ">" || other === ">") return [...common, ...(segment === ">" ? b : a).slice(index)].join(".");
    common.push(segment === "*" ? other : segment);
  }
  return common.join(".");
}

/** Returns the ACL entry that contains the pattern. Several entries cannot combine to cover it (§9). */
export function containedIn(acl: readonly string[], pattern: string): string | undefined {
  return acl.find((entry) => contains(entry, pattern));
}

/** Returns an ACL's canonical form: sorted, without duplicate or redundant entries. */
export function minimalList(acl: readonly string[]): string[] {
  return [...new Set(acl)]
    .filter((entry) => !acl.some((other) => other !== entry && contains(other, entry)))
    .toSorted();
}

/** Whether any ACL entry matches the concrete channel. */
export function covers(acl: readonly string[], channel: string): boolean {
  return acl.some((entry) => matches(entry, channel));
}

function quote(text: string): string {
  return JSON.stringify(keepStart(text, 80, "…"));
}
