/**
 * Builds and parses Cotal's subjects, `cotal.<space>.<kind>.…` (§3). See `broker-subjects.ts` for NATS's own subjects
 * and `../../endpoints/contract/wire/grammar.ts` for endpoint subjects.
 *
 * Invariants
 * 1. No other file writes the `cotal.` prefix.
 * 2. `parseSubject` only splits a subject. `isSurfaceable` validates its tokens (§3).
 * 3. Only the kinds in `DeliveryKind` are parsed as messages: never `take`, `live`, `ep…`, `ctl`, `control` or others.
 */
import {
  LIFECYCLE_UID,
  MAX_CHANNEL_LENGTH,
  PRINCIPAL_TOKEN,
  REQUEST_NONCE,
  ROLE_TOKEN,
  SPACE_TOKEN,
} from "./grammar.ts";
import { badRequest } from "./errors.ts";
import { isChannel, isChannelPattern, sanitizeToken } from "./channels.ts";
import { type Principal, dotForm, isOwnerToken, parseDotForm, principal } from "./principals.ts";
import { keepStart } from "./shorten.ts";

export const ROOT = "cotal";

/** The kinds that carry messages (§3): channel posts (`chat`), direct messages (`inst`) and role requests (`svc`). */
export const DeliveryKind = { Chat: "chat", Inst: "inst", Svc: "svc" } as const;
export type DeliveryKind = (typeof DeliveryKind)[keyof typeof DeliveryKind];

/** The services whose liveness can be probed (§6.1). */
export const ProbedService = { Manager: "manager", Delivery: "delivery" } as const;
export type ProbedService = (typeof ProbedService)[keyof typeof ProbedService];

export function isProbedService(value: unknown): value is ProbedService {
  return value === ProbedService.Manager || value === ProbedService.Delivery;
}

/** Prefixes that applications never publish under (§3). */
export const RESERVED_PREFIXES = ["$JS.", "$KV.", "$SYS.", "$O.", "_INBOX."] as const;

export function isReservedSubject(subject: string): boolean {
  return RESERVED_PREFIXES.some((prefix) => subject.startsWith(prefix));
}

/** The wire token of a space: sanitised (§3), at most 32 characters. */
export function spaceToken(space: string): string {
  const token = sanitizeToken(space);
  if (!SPACE_TOKEN.test(token)) {
    throw badRequest(`${JSON.stringify(keepStart(space, 60))} is not a space name`, "use 1 to 32 characters");
  }
  return token;
}

function role(token: string): string {
  if (!ROLE_TOKEN.test(token)) {
    throw badRequest(`${JSON.stringify(keepStart(token, 80))} is not a role`, "use 1 to 64 letters, digits, _ or -");
  }
  return token;
}

function channel(text: string): string {
  if (!isChannel(text)) throw badRequest(`not a concrete channel of at most ${MAX_CHANNEL_LENGTH} characters`);
  return text;
}

function pattern(text: string): string {
  if (!isChannelPattern(text)) throw badRequest("not a channel or pattern");
  return text;
}

function nonceToken(token: string): string {
  if (!REQUEST_NONCE.test(token)) throw badRequest("a nonce must be 22 to 64 letters, digits, _ or -");
  return token;
}

/** Checked at run time so that an untyped caller cannot probe an unknown service (§6.1). */
function probedServiceToken(service: ProbedService): ProbedService {
  if (!isProbedService(service)) throw badRequest("there is no such service", "use manager or delivery");
  return service;
}

function uidToken(uid: string): string {
  if (!LIFECYCLE_UID.test(uid)) throw badRequest("lifecycle UID is malformed");
  return uid;
}

function groupToken(group: number): number {
  if (!Number.isSafeInteger(group) || group < 0) throw badRequest("a member group must be a non-negative integer");
  return group;
}

/**
 * Subject builders for one space. They throw `bad-request` on an invalid token. `live…` subjects carry liveness probes,
 * `dlv…` members' copies of posts, `ep…` endpoint traffic (listed in `../../endpoints/contract/wire/data-subjects.ts`), `wfj…`
 * workflow journals and `srv…` Serving's commands and outcomes. `take…` subjects carry holders' claims on role
 * requests. A name that ends in `Serve` is the subscription of the service that answers.
 */
export function spaceSubjects(space: string) {
  const prefix = `${ROOT}.${spaceToken(space)}`;
  const principalTokens = (p: Principal) => dotForm(principal(p.owner, p.actor));
  return {
    prefix,
    /** Matches every subject of the space. Never granted to a credential. */
    everything: `${prefix}.>`,
    chat: (sender: Principal, to: string) => `${prefix}.chat.${principalTokens(sender)}.${channel(to)}`,
    /** A publish grant: own sender tokens, a channel or pattern. */
    chatGrant: (sender: Principal, to: string) => `${prefix}.chat.${principalTokens(sender)}.${pattern(to)}`,
    /** A live subscription or its grant: any sender. */
    chatRead: (to: string) => `${prefix}.chat.*.*.${pattern(to)}`,
    chatAll: `${prefix}.chat.>`,
    inst: (recipient: Principal, sender: Principal) =>
      `${prefix}.inst.${principalTokens(recipient)}.${principalTokens(sender)}`,
    /** Publish grant: any recipient, fixed sender. */
    instGrant: (sender: Principal) => `${prefix}.inst.*.*.${principalTokens(sender)}`,
    /** Filter of a DM durable. */
    instTo: (recipient: Principal) => `${prefix}.inst.${principalTokens(recipient)}.>`,
    instAll: `${prefix}.inst.>`,
    svc: (to: string, sender: Principal) => `${prefix}.svc.${role(to)}.${principalTokens(sender)}`,
    svcGrant: (sender: Principal) => `${prefix}.svc.*.${principalTokens(sender)}`,
    svcTo: (to: string) => `${prefix}.svc.${role(to)}.>`,
    svcAll: `${prefix}.svc.>`,
    take: (roleName: string, holder: Principal) => `${prefix}.take.${role(roleName)}.${principalTokens(holder)}`,
    takeReply: (roleName: string, holder: Principal, nonce: string) =>
      `${prefix}.take.${role(roleName)}.${principalTokens(holder)}.reply.${nonceToken(nonce)}`,
    takeReplies: (roleName: string, holder: Principal) =>
      `${prefix}.take.${role(roleName)}.${principalTokens(holder)}.reply.*`,
    takeServe: `${prefix}.take.*.*.*`,
    takeServeReply: `${prefix}.take.*.*.*.reply.*`,
    live: (service: ProbedService, caller: Principal) =>
      `${prefix}.live.${probedServiceToken(service)}.${principalTokens(caller)}`,
    liveReply: (service: ProbedService, caller: Principal, nonce: string) =>
      `${prefix}.live.${probedServiceToken(service)}.${principalTokens(caller)}.reply.${nonceToken(nonce)}`,
    liveReplies: (service: ProbedService, caller: Principal) =>
      `${prefix}.live.${probedServiceToken(service)}.${principalTokens(caller)}.>`,
    liveServe: (service: ProbedService) => `${prefix}.live.${probedServiceToken(service)}.*.*`,
    liveServeReply: (service: ProbedService) => `${prefix}.live.${probedServiceToken(service)}.*.*.reply.>`,
    dlv: (p: Principal, uid: string) => `${prefix}.dlv.${principalTokens(p)}.${uidToken(uid)}`,
    dlvAll: `${prefix}.dlv.>`,
    /** Stores how far fan-out has got for one member group. */
    dlvMarker: (group: number) => `${prefix}.dlvpos.${groupToken(group)}`,
    /**
     * Records the copies that fan-out skipped for a block of consecutive posts. It shares the markers' prefix, so that
     * a backup does not mistake the record for a copy.
     */
    dlvSkipped: (block: number) => `${prefix}.dlvpos.skipped_${block}`,
    dlvMarkers: `${prefix}.dlvpos.*`,
    /** A member's reports of the posts that it has handled live. */
    handled: (p: Principal, uid: string) => `${prefix}.handled.${principalTokens(p)}.${uidToken(uid)}`,
    handledAll: `${prefix}.handled.>`,
    /** An update about an open request, such as more of its answer. It is not stored. */
    requestUpdate: (to: Principal, from: Principal) =>
      `${prefix}.update.${principalTokens(to)}.${principalTokens(from)}`,
    requestUpdatesFrom: (from: Principal) => `${prefix}.update.*.*.${principalTokens(from)}`,
    requestUpdatesTo: (to: Principal) => `${prefix}.update.${principalTokens(to)}.>`,
    /** Where the front account redirects a JetStream API request, which `rest` names without its `$JS.API.`. */
    jsApi: (rest: string) => `${prefix}.jsapi.${rest}`,
    epjAll: `${prefix}.epj.>`,
    epfAll: `${prefix}.epf.>`,
    epeAll: `${prefix}.epe.>`,
    eprAll: `${prefix}.epr.>`,
    epwAll: `${prefix}.epw.>`,
    epcAll: `${prefix}.epc.*`,
    eptSchedule: `${prefix}.ept.*.*.*.*.schedule`,
    eptArmed: `${prefix}.ept.*.*.*.*.armed`,
    eptFire: `${prefix}.ept.*.*.*.*.fire`,
    wfjAll: `${prefix}.wfj.*`,
    srvAll: `${prefix}.srv.>`,
    /** A round of a model agent's conversation. `../../requests/conversation-rows.ts` has the tokens. */
    conv: (tokens: string) => `${prefix}.conv.${tokens}`,
    convAll: `${prefix}.conv.>`,
    ep: `${prefix}.ep`,
  } as const;
}
export type SpaceSubjects = ReturnType<typeof spaceSubjects>;

/** Queue groups of the liveness responders (§6.1) and the take handlers. */
export const LIVE_QUEUE = (service: ProbedService) => `live.${service}`;
export const TAKE_QUEUE = "take";

/**
 * A split delivery subject. `sender` is the dot-form that `from.id` must equal; `rest` is the
 * channel, the recipient's dot-form, or the role.
 */
export type DeliverySubject = {
  readonly kind: DeliveryKind;
  readonly space: string;
  readonly owner: string;
  readonly actor: string;
  readonly sender: string;
  readonly rest: string;
};

/** Splits a message's subject without validating its tokens (§3). Returns `undefined` for any other subject. */
export function parseSubject(subject: string): DeliverySubject | undefined {
  const tokens = subject.split(".");
  if (tokens[0] !== ROOT || tokens.some((token) => token === "")) return undefined;
  const space = tokens[1];
  if (space === undefined) return undefined;
  switch (tokens[2]) {
    case DeliveryKind.Chat:
      return tokens.length < 6
        ? undefined
        : delivery(DeliveryKind.Chat, space, tokens[3], tokens[4], tokens.slice(5).join("."));
    case DeliveryKind.Inst:
      return tokens.length === 7
        ? delivery(DeliveryKind.Inst, space, tokens[5], tokens[6], `${tokens[3]}.${tokens[4]}`)
        : undefined;
    case DeliveryKind.Svc:
      return tokens.length === 6 ? delivery(DeliveryKind.Svc, space, tokens[4], tokens[5], tokens[3] ?? "") : undefined;
    default:
      return undefined;
  }
}

function delivery(
  kind: DeliveryKind,
  space: string,
  owner: string | undefined,
  actor: string | undefined,
  rest: string,
): DeliverySubject | undefined {
  if (owner === undefined || actor === undefined) return undefined;
  return { kind, space, owner, actor, sender: `${owner}.${actor}`, rest };
}

/**
 * Whether a message on this subject may be shown to the application (§3, §9). Every token is checked, because the
 * broker also routes a publish to the literal `team.*`, and an open space allows any bytes in a token.
 */
export function isSurfaceable(subject: DeliverySubject): boolean {
  return isOwnerToken(subject.owner) && PRINCIPAL_TOKEN.test(subject.actor) && isTarget(subject);
}

function isTarget({ kind, rest }: DeliverySubject): boolean {
  switch (kind) {
    case DeliveryKind.Chat:
      return isChannel(rest);
    case DeliveryKind.Inst:
      return parseDotForm(rest) !== undefined;
    case DeliveryKind.Svc:
      return ROLE_TOKEN.test(rest);
  }
}

export function isHandledSubject(subject: string): boolean {
  const [root, , kind] = subject.split(".");
  return root === ROOT && kind === "handled";
}

/** The holder and role in a take request (§8.1). */
export type TakeSubject = Principal & { readonly role: string };

export function parseTake(subject: string): TakeSubject | undefined {
  const [root, space, kind, role, owner, actor, ...extra] = subject.split(".");
  if (root !== ROOT || !space || kind !== "take" || !role || !owner || !actor || extra.length > 0) return undefined;
  return { role, owner, actor };
}

/** Whether the reply subject is `<request>.reply.<nonce>`, as §6.1 and §8.1 require. */
export function isReplyUnder(request: string, reply: string | undefined, nonce: RegExp = REQUEST_NONCE): boolean {
  const prefix = `${request}.reply.`;
  return reply !== undefined && reply.startsWith(prefix) && nonce.test(reply.slice(prefix.length));
}
