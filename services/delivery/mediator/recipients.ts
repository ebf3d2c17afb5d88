/**
 * The `recipients` read: whether anyone is there to receive a message.
 *
 * Invariants
 * 1. A reply about a channel or role has no names or counts. A caller that may not read a channel learns nothing
 *    about it, and the membership feed, which agents may not see (§8), is not used.
 * 2. A lookup by name covers only the caller's own owner.
 * 3. Clients refuse to send to an actor without an inbox, so that answer comes from the leader and is never cached.
 */
import { randomInt } from "node:crypto";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { durableState } from "../../../shared/core/broker/consumers/durable-state.ts";
import { consumerNames } from "../../../shared/core/broker/consumers/list.ts";
import {
  type Audience,
  AudienceReason,
  type RecipientsAnswer,
  type RecipientsArgs,
} from "../../../shared/messaging/contract/recipients-shapes.ts";
import { covers } from "../../../shared/core/contract/channels.ts";
import { PRINCIPAL_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { dmDurable, roleDurable } from "../../../shared/core/contract/names.ts";
import {
  type Principal,
  dotForm,
  isLifecycleUid,
  principal,
  type Caller,
} from "../../../shared/core/contract/principals.ts";
import { effectiveConfig } from "../../../shared/messaging/contract/channel-config.ts";
import { HeadRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { type ActorInbox, parseActorInbox } from "../status/pending.ts";
import { readConfig, readDefaults } from "./channels.ts";
import type { Mediator } from "./dependencies.ts";
import { type Directory, MIN_CACHED_ROWS } from "./directory.ts";

type Deps = Mediator & { readonly directory: Directory };

/** Enough to show that a name is ambiguous. */
const MAX_NAME_MATCHES = 16;
/**
 * How long a channel with several online members is reported as `online` without another check. A larger space has more
 * channels and costlier scans, so each channel is checked less often.
 */
const busyChannelMs = (peers: number): number => Math.min(20_000, Math.max(2000, 4 * peers));
/** How long `online` may be cached in a space with many senders. It varies, so that they do not all ask at once. */
const busyCacheMs = (): number => randomInt(15_000, 30_000);

export async function recipients(deps: Deps, caller: Caller, args: RecipientsArgs): Promise<RecipientsAnswer> {
  const isBusy = deps.directory.countSender(caller.uid);
  const answer = await lookUp(deps, caller, args);
  return isBusy && answer["state"] === "online" ? { ...answer, cacheMs: busyCacheMs() } : answer;
}

async function lookUp(deps: Deps, caller: Caller, args: RecipientsArgs): Promise<RecipientsAnswer> {
  const acl = await deps.acl(caller);
  switch (args.kind) {
    case "chat":
      if (!acl.covers(args.channel)) return unknown(AudienceReason.NotPermitted);
      return channelAudience(deps, dotForm(caller.principal), args.channel);
    case "dm": {
      const [owner = "", actor = ""] = args.to.split(".");
      return actorAudience(deps, principal(owner, actor));
    }
    case "ask":
      return roleAudience(deps, args.role);
    case "name":
      return { actors: await actorsNamed(deps, caller.principal.owner, args.name) };
  }
}

async function channelAudience(deps: Deps, sender: string, channel: string): Promise<Audience> {
  const { directory } = deps;
  if (deps.isOpen) {
    const hasPeers = (await directory.online(">")).some(({ id }) => id !== sender);
    return hasPeers ? unknown(AudienceReason.LiveOnly) : { state: "none" };
  }
  if (directory.busyChannels.has(channel)) return { state: "online" };
  const [config, defaults] = await Promise.all([readConfig(deps, channel), readDefaults(deps)]);
  if (effectiveConfig(config, defaults).deliveryClass === "live") return unknown(AudienceReason.LiveOnly);
  const [peers, inboxes, keys] = await Promise.all([
    directory.online(">"),
    directory.inboxes(),
    directory.members(channel),
  ]);
  const online = new Set(peers.map(({ id }) => id));
  const memberKeys = new Set(keys);
  const isOnline = (inbox: ActorInbox): boolean => online.has(idOf(inbox));
  // A membership row can outlive its lifecycle or its permission to read.
  const isReader = (inbox: ActorInbox): boolean => idOf(inbox) !== sender && covers(inbox.row.allowSubscribe, channel);
  const isMember = (inbox: ActorInbox): boolean => memberKeys.has(inbox.lifecycle.key) && isReader(inbox);
  const onlineMembers = new Set(inboxes.filter((inbox) => isMember(inbox) && isOnline(inbox)).map(idOf));
  // With two online members, the answer is `online` for any sender, so it can be cached. Small spaces skip the cache.
  if (onlineMembers.size > 1 && peers.length >= MIN_CACHED_ROWS) {
    directory.busyChannels.set(channel, true, { ttl: busyChannelMs(peers.length) });
  }
  if (onlineMembers.size > 0) return { state: "online" };
  if (inboxes.some(isMember)) return { state: "offline" };
  // There are no members, but an online actor may be listening through a pattern such as `team.*`, which has no row.
  const mayBeSubscribed = inboxes.some((inbox) => isOnline(inbox) && isReader(inbox));
  return mayBeSubscribed ? unknown(AudienceReason.NoMembers) : { state: "none" };
}

async function actorAudience(deps: Deps, to: Principal): Promise<Audience> {
  const [exists, retired, online] = await Promise.all([
    hasInbox(deps, to),
    isRetired(deps, to),
    deps.directory.online(dotForm(to)),
  ]);
  if (retired) return { state: "none", reason: AudienceReason.Retired };
  if (!exists) return { state: "none" };
  return { state: online.length > 0 ? "online" : "offline" };
}

async function roleAudience({ directory, isOpen, store, names }: Deps, role: string): Promise<Audience> {
  const serving = (await directory.online(">")).filter((peer) => peer.role === role);
  if (isOpen) {
    if (serving.length > 0) return { state: "online" };
    return { state: (await durableState(store, names.task, roleDurable(role))) === undefined ? "none" : "offline" };
  }
  // A peer can put any role in its presence record, so it counts only if the role was granted.
  const holders = new Set((await directory.inboxes()).filter(({ row }) => row.role === role).map(idOf));
  if (holders.size === 0) return { state: "none" };
  return { state: serving.some(({ id }) => holders.has(id)) ? "online" : "offline" };
}

/** Finds the owner's actor whose address is `owner.name` or, if there is none, those with that display name. */
async function actorsNamed(deps: Deps, owner: string, name: string): Promise<string[]> {
  if (PRINCIPAL_TOKEN.test(name) && (await hasInbox(deps, { owner, actor: name }))) return [name];
  if (deps.isOpen) return [];
  const matches = (await deps.directory.inboxes()).filter(
    ({ lifecycle, row }) => lifecycle.principal.owner === owner && row.name === name,
  );
  return [...new Set(matches.map(({ lifecycle }) => lifecycle.principal.actor))].slice(0, MAX_NAME_MATCHES);
}

async function hasInbox({ isOpen, store, names }: Deps, actor: Principal): Promise<boolean> {
  if (isOpen) {
    for await (const name of consumerNames(store, names.dm)) {
      const uid = name.slice(name.lastIndexOf("-") + 1);
      if (isLifecycleUid(uid) && name === dmDurable(actor, uid)) return true;
    }
    return false;
  }
  const rows = bucketOf({ store, names }, "acl").rows({ filter: `${dotForm(actor)}.*`, limit: 1, via: "leader" });
  for await (const { key, kind, data } of rows)
    if (kind === "value" && parseActorInbox(key, parseJson(data)).length > 0) return true;
  return false;
}

/** True from the start of a retirement, when the inbox still exists but will not be read again. */
async function isRetired(deps: Deps, actor: Principal): Promise<boolean> {
  if (deps.isOpen) return false;
  const state = (await bucketOf(deps, "records").readIfValid(ledgerKey.head(actor), HeadRow))?.value.state;
  return state === "retiring" || state === "retired";
}

const idOf = ({ lifecycle }: ActorInbox): string => dotForm(lifecycle.principal);
const unknown = (reason: string): Audience => ({ state: "unknown", reason });
