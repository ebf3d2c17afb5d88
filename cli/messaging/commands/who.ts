/**
 * `cotal who`: prints the roster. `cotal who CHANNEL` prints a channel's subscribers, and the peers that only a mention
 * reaches (§4). Subscribers come from the membership feed (§8), a snapshot that the delivery service refreshes
 * periodically, so the output also says how old it is and whether it is complete.
 */
import type { Command } from "commander";
import { isConcrete, matches } from "../../../shared/core/contract/channels.ts";
import { effectiveConfig } from "../../../shared/messaging/contract/channel-config.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { CotalError, ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import type { FeedAge, FeedMember } from "../../../shared/messaging/contract/delivery-shapes.ts";
import { View } from "../../../shared/endpoints/contract/wire/views.ts";
import { patternArgument } from "../channel-names.ts";
import { adminCredentials, namedCredentials, isOperator } from "../../identity/identity.ts";
import { type CommandClient, operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { type Invocation, handle } from "../../program.ts";
import { readFullRoster } from "../roster.ts";
import { OWN_ACTOR, isUserSpace, userCredentials } from "../../../shared/local/sign-in/sign-in.ts";
import { oneLine, tableWithHeader, plural } from "../../core/output/text.ts";
import { peerLabels } from "../format-peers.ts";
import { listPeople, loadNames } from "../../../shared/messaging/client/presence/people.ts";
import { UsageError } from "../../core/exit.ts";

export function registerWho(program: Command): void {
  const command = program
    .command("who [channel]")
    .description("List who is online. With a channel, list its subscribers (observers and admins only).")
    .option("--all", "include peers that recently went offline")
    .option("--people", "list the people who have signed in, online or not");
  handle<WhoOptions>(command, who);
}

type WhoOptions = { readonly all?: boolean; readonly people?: boolean };

async function who(invocation: Invocation<WhoOptions>, channel?: string): Promise<void> {
  if (invocation.options.people === true) return printPeople(invocation, channel);
  if (channel !== undefined) return listSubscribers(invocation, channel);
  const { options, out, target: getTarget } = invocation;
  const target = getTarget();
  const credentials = await adminCredentials(target, options, out, {});
  const { roster, me, names } = await withClient(target, credentials, async (client) => ({
    roster: await readFullRoster(client.reads),
    me: client.me,
    names: isUserSpace(target) ? await loadNames(client) : {},
  }));
  const entries = roster.entries
    .filter(({ live }) => live || options.all === true)
    .toSorted((a, b) => (a.name === b.name ? compare(a.id, b.id) : compare(a.name, b.name)));
  const { label, footer } = peerLabels(
    entries.map(({ id }) => id),
    isOperator(credentials) ? undefined : me.owner,
    names,
  );
  const hasSkills = entries.some(({ skills }) => skills !== undefined);
  const rows = entries.map((entry) => [
    label(entry),
    entry.status,
    oneLine(entry.role ?? "-"),
    oneLine(entry.activity ?? "-"),
    ...(hasSkills ? [oneLine(entry.skills?.map(({ name }) => name).join(", ") ?? "-")] : []),
  ]);
  for (const { kind: type, ...entry } of entries) out.item({ kind: "member", type, ...entry });
  if (rows.length === 0) out.lines("No one is online.");
  out.lines(
    ...tableWithHeader(["name", "status", "role", "activity", ...(hasSkills ? ["skills"] : [])], rows),
    ...footer,
  );
  if (roster.unreadable > 0) out.note(`Skipped ${plural(roster.unreadable, "unreadable record")}.`);
}

async function printPeople(
  { options, out, target: getTarget }: Invocation<WhoOptions>,
  channel?: string,
): Promise<void> {
  if (channel !== undefined) throw new UsageError("--people does not take a channel", { next: "omit one of them" });
  const target = getTarget();
  const people = await withClient(target, await adminCredentials(target, options, out, {}), listPeople);
  for (const person of people) out.item({ kind: "person", ...person });
  const rows = people.map(({ name, fullName = "-", owner }) => [name, oneLine(fullName), owner]);
  out.lines(...tableWithHeader(["name", "full name", "owner"], rows));
  if (rows.length === 0) out.note("Nobody has a name. Names come from an identity provider, with the scope profile.");
}

const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);

async function listSubscribers(
  { options, out, target: getTarget }: Invocation<WhoOptions>,
  name: string,
): Promise<void> {
  const channel = patternArgument(out, name);
  const target = getTarget();
  const adminView = { view: View.Admin } as const;
  const credentials =
    (await namedCredentials(target, options, out, adminView)) ??
    (isUserSpace(target) ? userCredentials(target, OWN_ACTOR, adminView) : operatorCredentials(target));
  const [{ view, members, unreadable }, readers, roster, registry] = await withClient(
    target,
    credentials,
    async (client) =>
      Promise.all([
        client.members(channel),
        client.reached(channel),
        readFullRoster(client.reads),
        client.reads.channels(),
      ]),
  ).catch((thrown: unknown) => {
    throw explainDenial(thrown);
  });
  const names = new Map(roster.entries.map(({ id, name: displayName }) => [id, displayName]));
  const subscribed = new Set(
    members.filter(({ live, durable }) => live.length + durable.length > 0).map(({ id }) => id),
  );
  // `reached` lists everyone who may read the channel, but a mention reaches a non-member only if the channel is live.
  const mentionOnly = mayBeLive(channel, registry) ? readers.reached.filter(({ id }) => !subscribed.has(id)) : [];
  for (const member of members) out.item({ kind: "hears", channel, ...withName(names, member) });
  for (const member of mentionOnly) out.item({ kind: "reached", channel, ...member });
  out.item({ kind: "view", ...view });

  const { label, footer } = peerLabels(
    [...members, ...mentionOnly].map(({ id }) => id),
    undefined,
  );
  const rows = [
    ...members.map((member) => [label({ id: member.id, name: names.get(member.id) }), ...subscriptionCells(member)]),
    ...mentionOnly.map((member) => [label(member), "by mention only", formatPatterns(member.by)]),
  ];
  if (members.length === 0) out.lines(`No one is subscribed to #${channel}.`);
  out.lines(...tableWithHeader(["name", "delivery", "channels"], rows), ...footer);
  if (mentionOnly.length > 0 && !isConcrete(channel)) out.note("A mention reaches non-members only in live channels.");
  for (const note of feedNotes(view, unreadable + readers.unreadable)) out.note(note);
}

function mayBeLive(
  pattern: string,
  { channels, defaults }: Awaited<ReturnType<CommandClient["reads"]["channels"]>>,
): boolean {
  const configs = channels.filter(({ channel }) => matches(pattern, channel)).map(({ config }) => config);
  const coversUnregistered = configs.length === 0 || !isConcrete(pattern);
  return [...configs, ...(coversUnregistered ? [undefined] : [])].some(
    (config) => effectiveConfig(config, defaults).deliveryClass === "live",
  );
}

const formatPatterns = (list: Iterable<string>): string => [...list].map((pattern) => `#${oneLine(pattern)}`).join(" ");

const withName = (names: ReadonlyMap<string, string>, member: FeedMember): object => {
  const name = names.get(member.id);
  return name === undefined ? member : { ...member, name };
};

function subscriptionCells({ live, durable, omitted }: FeedMember): string[] {
  const patterns = formatPatterns(new Set([...live, ...durable]));
  const kinds = [
    live.length > 0 ? "live" : "",
    durable.length > 0 ? "durable" : "",
    omitted > 0 ? `possibly (${omitted} subscriptions not shown)` : "",
  ];
  return [kinds.filter((word) => word !== "").join(", "), patterns];
}

/** Says how old the membership feed is and whether it is complete. `gap` is the reason if it is not. */
function feedNotes(feed: FeedAge, unreadable: number): string[] {
  if (feed.state === "none") return ["No subscriber data yet. Check the delivery service with cotal doctor."];
  const age = Math.round(feed.ageMs / 1000);
  return [
    `Updated ${age} s ago.${age > STALE_SECONDS ? " This list is stale; check the delivery service with cotal doctor." : ""}`,
    ...(feed.gap === null ? [] : [`This list is incomplete: ${oneLine(feed.gap)}`]),
    ...(unreadable > 0 ? [`Skipped ${plural(unreadable, "unreadable row")}.`] : []),
  ];
}

/** Even a large space's feed is refreshed more often than this. */
const STALE_SECONDS = 120;

/** Replaces a permission error with one that names the credential needed. */
function explainDenial(thrown: unknown): unknown {
  if (!isCode(thrown, ErrorCode.PermissionDenied)) return thrown;
  return new CotalError(ErrorCode.PermissionDenied, "only observers and admins can list a channel's subscribers", {
    outcome: Outcome.NotExecuted,
    next: "use the admin scope, or run cotal mint --owner LABEL --actor watcher --profile observer and add --as watcher",
    cause: thrown,
  });
}
