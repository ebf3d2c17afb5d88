/**
 * Answers requests about consumers: a client's durables, its history consumer and its bucket watches (§8, §9).
 *
 * Invariants
 * 1. A consumer is created from a new configuration, with only the client's choices that are listed in `Config`. It is
 *    temporary, needs no acks, reads only what the client may read, and delivers only to the client's inbox.
 * 2. A watch is stored under a name that starts with the client's lifecycle UID, so nobody else can address it.
 * 3. The read list is checked again at every pull of history.
 */
import { createHash } from "node:crypto";
import { z } from "zod";
import { ApiCode } from "../../../shared/core/broker/errors.ts";
import { INBOX_PARTS } from "../../../shared/identity/rows/inboxes.ts";
import { assertNotBeingRecreated } from "../../../shared/messaging/server/inbox-state.ts";
import { type Json, asObject } from "../../../shared/core/broker/api.ts";
import { jsApi, kvAll, kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { intersection, isChannelPattern, minimalList } from "../../../shared/core/contract/channels.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import {
  dlvDurable,
  dmDurable,
  historyConsumer,
  roleDurable,
  watchPrefix,
} from "../../../shared/core/contract/names.ts";
import { DEFAULTS_KEY } from "../../../shared/messaging/contract/channel-config.ts";
import { MAX_API_BATCH } from "../../../shared/messaging/contract/jetstream-api.ts";
import {
  type ApiRequest,
  type Reply,
  askBroker,
  askLeader,
  assertDeliverable,
  denied,
  jsonReply,
  parseBody,
} from "./request.ts";
import { SubjectFilter, readableBucket } from "./streams.ts";
import { READ_ADVICE, type Reader, isRecords, readablePatterns } from "./endpoint-data.ts";

const SECOND_NS = 1e9;
const MAX_PULL_NS = 60 * SECOND_NS;
const MIN_HEARTBEAT_NS = SECOND_NS / 10;
/** How long an unused consumer lives. A watch is in use while its client is subscribed. */
const IDLE_NS = { watch: 10 * SECOND_NS, history: 120 * SECOND_NS };
/** Per bucket. The broker lists 1,024 names at a time. */
const MAX_WATCHES = { all: 1000, perActor: 32 };

const Heartbeat = z.union([z.literal(0), z.number().min(MIN_HEARTBEAT_NS).max(MAX_PULL_NS)]).optional();

/** Libraries also send tuning options, such as flow control and storage, which do not change what is delivered. */
const Config = z.object({
  filter_subject: SubjectFilter.or(z.literal("")).optional(),
  filter_subjects: z.array(SubjectFilter).max(32).nullish(),
  deliver_subject: z.string().optional(),
  deliver_group: z.literal("").optional(),
  deliver_policy: z.enum(["all", "last", "new", "by_start_sequence", "by_start_time", "last_per_subject"]).optional(),
  opt_start_seq: z.int().min(0).optional(),
  opt_start_time: z.iso.datetime({ offset: true }).optional(),
  ack_policy: z.literal("none", "set ack_policy to none").optional(),
  headers_only: z.boolean().optional(),
  idle_heartbeat: Heartbeat,
});
type Config = z.infer<typeof Config>;

const CreateBody = z.object({ config: Config, action: z.enum(["", "create", "update"]).optional() });

const PullBody = z.object({
  batch: z.int().min(0).max(MAX_API_BATCH).optional(),
  max_bytes: z.int().min(0).optional(),
  expires: z.number().min(0).max(MAX_PULL_NS).optional(),
  no_wait: z.boolean().optional(),
  idle_heartbeat: Heartbeat,
});

export async function consumerInfo(request: ApiRequest): Promise<Reply[]> {
  const { stream, rest, names, sender, acl } = request;
  const durables = new Map<string, string | undefined>([
    [names.dm, dmDurable(sender.principal, sender.uid)],
    [names.dlv, dlvDurable(sender.principal, sender.uid)],
    [names.task, acl.role === undefined ? undefined : roleDurable(acl.role)],
  ]);
  const [name = ""] = rest;
  if (durables.has(stream) && durables.get(stream) !== name) {
    throw denied(`${name} is not your consumer`, `use ${durables.get(stream) ?? "a credential with a role"}`);
  }
  const stored = durables.has(stream) ? name : temporaryName(request, name);
  const answer = await askLeader(request, jsApi.consumerInfo(stream, stored));
  const part = INBOX_PARTS.find((each) => names[each] === stream);
  // A client that hears "not found" gives up its inbox.
  if (part !== undefined && asObject(answer["error"])?.["err_code"] === ApiCode.ConsumerNotFound)
    await assertNotBeingRecreated(request, sender, part);
  return renamed(answer, name);
}

export async function consumerDelete(request: ApiRequest): Promise<Reply[]> {
  const stored = temporaryName(request, request.rest[0] ?? "");
  return jsonReply(await askBroker(request, jsApi.consumerDelete(request.stream, stored)));
}

export async function consumerCreate(request: ApiRequest): Promise<Reply[]> {
  const { stream, rest, names } = request;
  // nats.py names no consumer. The body has the watch's own inbox, and a repeated request gets the same name.
  const [name = createHash("sha256").update(request.body).digest("hex").slice(0, 32)] = rest;
  // Refuse a forbidden stream before its options, whose errors would mislead.
  const stored = temporaryName(request, name);
  const { config: asked, action } = parseBody(request, CreateBody);
  const filters = asked.filter_subject ? [asked.filter_subject] : (asked.filter_subjects ?? []);
  const { deliver_policy, opt_start_seq, opt_start_time, headers_only } = asked;
  const config = {
    deliver_policy,
    opt_start_seq,
    opt_start_time,
    headers_only,
    name: stored,
    ack_policy: "none",
    mem_storage: true,
    num_replicas: 1,
    ...(stream === names.chat
      ? historyConfig(request, asked, filters)
      : await watchConfig(request, asked, filters, stored)),
  };
  const body = { stream_name: stream, config, action };
  return renamed(await askBroker(request, jsApi.consumerCreate(stream, stored), body), name);
}

/** The broker delivers the messages, so a successful pull has no reply from this service. */
export async function historyPull(request: ApiRequest): Promise<Reply[]> {
  const { store, names, stream, reply, rest } = request;
  if (stream !== names.chat) throw badRequest("only history is pulled through the delivery service");
  const name = temporaryName(request, rest[0] ?? "");
  assertDeliverable(request, reply);
  const pull = parseBody(request, PullBody);
  const info = await askBroker(request, jsApi.consumerInfo(stream, name));
  const filter = asObject(info["config"])?.["filter_subject"];
  if (typeof filter !== "string") {
    throw notExecuted(ErrorCode.NotFound, `the consumer ${name} does not respond`, "create it again");
  }
  assertReadableFilter(request, filter);
  // A pull without an expiry could outlive its client.
  const expires = pull.expires || (pull.no_wait === true ? 0 : MAX_PULL_NS);
  store.publish(jsApi.next(stream, name), JSON.stringify({ ...pull, expires }), { reply });
  return [];
}

/** Returns the stored name of a consumer that the sender may create and delete. */
function temporaryName(request: ApiRequest, name: string): string {
  const { stream, names, sender } = request;
  if (stream === names.chat) {
    const own = historyConsumer(sender.principal, sender.uid);
    if (name === own) return own;
    throw denied(`you may not use the consumer ${name}`, `read history with a consumer named ${own}`);
  }
  if (readableBucket(request) === undefined && !isRecords(request)) {
    throw denied(`you may not manage consumers of the stream ${stream}`, "get your existing durable by its name");
  }
  if (!/^[\w-]{1,128}$/.test(name)) throw badRequest("a consumer's name must be 1 to 128 letters, digits, _ or -");
  // A library may take the stored name from a delivered message.
  return name.startsWith(watchPrefix(sender.uid)) ? name : `${watchPrefix(sender.uid)}${name}`;
}

function renamed(info: Json, name: string): Reply[] {
  const config = asObject(info["config"]);
  return jsonReply(config === undefined ? info : { ...info, name, config: { ...config, name } });
}

function historyConfig(request: ApiRequest, asked: Config, filters: readonly string[]): Json {
  const [filter] = filters;
  if (asked.deliver_subject) throw badRequest("history needs a pull consumer", "omit deliver_subject");
  if (filter === undefined || filters.length > 1) throw badRequest("history needs exactly one filter_subject");
  assertReadableFilter(request, filter);
  return { filter_subject: filter, inactive_threshold: IDLE_NS.history, max_waiting: 16 };
}

function assertReadableFilter({ subjects, acl }: ApiRequest, filter: string): void {
  const prefix = subjects.chatAll.slice(0, -1);
  // The two tokens after the prefix name the sender.
  const channel = filter === subjects.chatAll ? ">" : filter.slice(prefix.length).split(".").slice(2).join(".");
  if (!filter.startsWith(prefix) || !isChannelPattern(channel)) {
    throw badRequest("the filter does not name a channel", `write it like ${subjects.chatRead("general")}`);
  }
  acl.assertReadable(channel);
}

async function watchConfig(
  request: ApiRequest,
  asked: Config,
  filters: readonly string[],
  name: string,
): Promise<Json> {
  const { stream, sender } = request;
  if (!asked.deliver_subject) throw badRequest("a watch needs a push consumer", "use your library's KV watch");
  assertDeliverable(request, asked.deliver_subject);
  const readable = await watchableKeys(request, filters);
  const wanted = filters.length === 0 ? [">"] : filters;
  const allowed = minimalList(wanted.flatMap((one) => readable.flatMap((other) => intersection(one, other) ?? [])));
  if (allowed.length === 0)
    throw denied(
      "you may not read those keys",
      isRecords(request) ? READ_ADVICE : "watch the channels in your read list",
    );

  const listed = await askBroker(request, jsApi.consumerNames(stream), {});
  if (listed["error"] !== undefined) throw notExecuted(ErrorCode.Unavailable, "cannot count watches", "try again");
  const others = (z.array(z.string()).safeParse(listed["consumers"]).data ?? []).filter((other) => other !== name);
  const own = others.filter((other) => other.startsWith(watchPrefix(sender.uid)));
  if (others.length >= MAX_WATCHES.all || own.length >= MAX_WATCHES.perActor) {
    throw notExecuted(
      ErrorCode.ResourceExhausted,
      `a bucket can have ${MAX_WATCHES.all} watches, and ${MAX_WATCHES.perActor} per actor`,
      "stop a watch, or read the bucket with direct gets",
    );
  }
  const { deliver_subject, idle_heartbeat } = asked;
  // For `watch-review.ts`.
  const metadata = { ...sender.principal, uid: sender.uid };
  return { metadata, filter_subjects: allowed, deliver_subject, idle_heartbeat, inactive_threshold: IDLE_NS.watch };
}

export async function watchableKeys(request: Reader, filters: readonly string[]): Promise<string[]> {
  if (isRecords(request)) return readablePatterns(request, filters);
  const { channels, presence } = request.names.bucket;
  // A bare `>` would also match the space's own settings, which `isVisible` hides only for tidiness: any reader can
  // get them with the `space` command.
  return readableBucket(request)?.name === channels
    ? [DEFAULTS_KEY, ...request.acl.list].map((pattern) => kvKey(channels, pattern))
    : [kvAll(presence)];
}
