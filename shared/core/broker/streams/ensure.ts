/**
 * Creates the streams and consumers defined in `resources.ts` and `../consumers/durables.ts`, and reports configuration
 * drift. Updates are in `limits.ts` and `upgrade.ts`.
 *
 * Invariants
 * 1. Existing resources are compared, never updated (§8).
 * 2. It is safe to run repeatedly and concurrently. The broker resolves competing creates.
 * 3. Fields that change a stream's behaviour and that Cotal never sets must be absent (`FORBIDDEN_STREAM_FIELDS`).
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { ConsumerInfo, StreamConfig, StreamInfo } from "@nats-io/jetstream";
import { leaderAnswer } from "../leader-answer.ts";
import { consumerDefinition } from "../consumers/durable-state.ts";
import { administer } from "../admin.ts";
import { shareUnsentRead } from "../connection/nats-adapter/pooled-writes.ts";
import { CotalError, ErrorCode, Outcome } from "../../contract/errors.ts";
import type { Json } from "../api.ts";
import type { ConsumerSpec } from "../consumers/durables.ts";
import { ApiCode, apiNumber, unlessMissing } from "../errors.ts";
import type { StreamSpec } from "./resources.ts";

/** A cluster may choose a server that has just died to lead a new consumer. Electing another takes up to 9 seconds. */
const CREATE_CONSUMER_MS = 10_000;

/** A difference between actual and required configuration. `field` is "stream" if the stream is missing. */
export type Drift = {
  readonly stream: string;
  readonly field: string;
  readonly expected: unknown;
  readonly found: unknown;
};

/** `created` lists the streams that were missing. Concurrent callers may both list the same one. */
export type EnsureStreamsResult = { readonly created: readonly string[]; readonly drift: readonly Drift[] };

/** Fields that redirect, copy or seal a stream, or weaken its guarantees. */
const FORBIDDEN_STREAM_FIELDS = [
  "mirror",
  "sources",
  "republish",
  "subject_transform",
  "subject_delete_marker_ttl",
  "sealed",
  "persist_mode",
] as const;

/** Creates what is missing and compares the rest. */
export async function ensureStreams(nc: NatsConnection, specs: readonly StreamSpec[]): Promise<EnsureStreamsResult> {
  const ensured = await Promise.all(
    specs.map(async (spec) => {
      const found = await streamConfig(nc, spec.name);
      const config = found ?? (await createOrInspect(nc, spec));
      return { created: found === undefined ? [spec.name] : [], drift: streamDrift(spec, config) };
    }),
  );
  return { created: ensured.flatMap(({ created }) => created), drift: ensured.flatMap(({ drift }) => drift) };
}

/** Reports drift, including missing streams, without changing anything. */
export async function verifyStreams(nc: NatsConnection, specs: readonly StreamSpec[]): Promise<readonly Drift[]> {
  const found = await Promise.all(specs.map(({ name }) => streamConfig(nc, name)));
  return specs.flatMap((spec, index) => {
    const config = found[index];
    return config === undefined
      ? [{ stream: spec.name, field: "stream", expected: "present", found: "absent" }]
      : streamDrift(spec, config);
  });
}

/** The configuration to send. Options that are off are omitted, because a broker rejects fields newer than itself. */
export function creationConfig(spec: StreamSpec): Json {
  const { adjustable: _, ...config } = spec;
  return Object.fromEntries(Object.entries(config).filter(([, value]) => value !== false));
}

/** `overrides` replace settings of the spec. Throws `already-exists` if the stream has another configuration. */
export async function createStream(
  nc: NatsConnection,
  spec: StreamSpec,
  overrides: Partial<StreamConfig> = {},
  timeoutMs?: number,
): Promise<StreamConfig> {
  // In pedantic mode the broker rejects settings that it would otherwise silently adjust.
  const config = { ...creationConfig(spec), ...overrides, name: spec.name, pedantic: true };
  return (await administer(nc, `create stream ${spec.name}`, ({ streams }) => streams.add(config), timeoutMs)).config;
}

async function createOrInspect(nc: NatsConnection, spec: StreamSpec): Promise<StreamConfig> {
  try {
    return await createStream(nc, spec);
  } catch (error) {
    // Another process may just have created it with a different configuration. Return that for comparison.
    const found = apiNumber(error) === ApiCode.StreamNameExists ? await streamConfig(nc, spec.name) : undefined;
    if (found === undefined) throw error;
    return found;
  }
}

const streamConfig = async (nc: NatsConnection, stream: string): Promise<StreamConfig | undefined> =>
  (await unlessMissing(ApiCode.StreamNotFound, streamSetup(nc, stream)))?.config;

/** The leader's answer. Throws `unavailable` while the stream has none. */
export const streamInfo = (nc: NatsConnection, stream: string): Promise<StreamInfo> =>
  leaderAnswer(nc, stream, () => shareUnsentRead(nc, stream, () => requestInfo(nc, stream)));

/** What any server reports of a stream, even one without a leader. It leaves out the state, which may be old. */
export const streamSetup = (nc: NatsConnection, stream: string): Promise<Pick<StreamInfo, "config" | "cluster">> =>
  requestInfo(nc, stream);

const requestInfo = (nc: NatsConnection, stream: string): Promise<StreamInfo> =>
  administer(nc, `inspect stream ${stream}`, ({ streams }) => streams.info(stream));

function streamDrift(spec: StreamSpec, found: Json): Drift[] {
  const { name, adjustable, ...expected } = spec;
  const ignored: ReadonlySet<string> = new Set(adjustable);
  const mismatched = Object.entries(expected)
    .filter(([field, value]) => !ignored.has(field) && !matchesSetting(value, found[field]))
    .map(([field, value]) => ({ stream: name, field, expected: value, found: found[field] }));
  const forbidden = FORBIDDEN_STREAM_FIELDS.filter((field) => !isAbsent(found[field])).map((field) => ({
    stream: name,
    field,
    expected: undefined,
    found: found[field],
  }));
  return [...mismatched, ...forbidden];
}

/** The broker omits fields that are false or zero. */
function matchesSetting(expected: unknown, found: unknown): boolean {
  if (Array.isArray(expected)) return Array.isArray(found) && sorted(expected) === sorted(found);
  return found === undefined ? expected === false || expected === 0 : expected === found;
}

const sorted = (list: readonly unknown[]): string => JSON.stringify(list.map(String).toSorted());

function isAbsent(found: unknown): boolean {
  return found === undefined || found === false || found === null || found === 0 || found === "default";
}

export type StreamState = {
  readonly firstSeq: number;
  /** When the first message was stored, in epoch milliseconds. Meaningless if the stream is empty. */
  readonly firstTimeMs: number;
  readonly lastSeq: number;
  readonly messages: number;
  readonly bytes: number;
  readonly config: StreamConfig;
  /** Creation time in RFC 3339, exactly as the broker sent it. Takes use it to detect a recreated role queue (§8.1). */
  readonly created: string;
  /** The broker's clock at the time of the response, in epoch milliseconds. */
  readonly atMs: number;
};

export async function streamState(nc: NatsConnection, stream: string): Promise<StreamState> {
  const { state, config, created, ts } = await streamInfo(nc, stream);
  const { first_seq: firstSeq, first_ts: firstTime, last_seq: lastSeq, messages, bytes } = state;
  const [firstTimeMs, atMs] = [Date.parse(firstTime), Date.parse(String(ts))];
  return { firstSeq, firstTimeMs, lastSeq, messages, bytes, config, created, atMs };
}

/** Creates a durable consumer if it is missing. Throws `conflict` if it exists with a different configuration. */
export async function ensureConsumer(nc: NatsConnection, spec: ConsumerSpec): Promise<{ readonly created: boolean }> {
  const found = await consumerConfig(nc, spec);
  if (found === undefined && (await createConsumer(nc, spec))) return { created: true };
  const drift = found === undefined ? await verifyConsumer(nc, spec) : consumerDrift(spec, found);
  const [first] = drift;
  if (first === undefined) return { created: false };
  throw new CotalError(
    ErrorCode.Conflict,
    `consumer ${spec.name} has ${first.field} ${JSON.stringify(first.found)} where ${JSON.stringify(first.expected)} is required`,
    {
      outcome: Outcome.NotExecuted,
      next: "nothing was changed; run cotal doctor, and deprovision the actor if it is no longer in use",
    },
  );
}

/** Returns false if a consumer of that name exists with another configuration. It is left as it is. */
export const createConsumer = async (...args: Parameters<typeof addConsumer>): Promise<boolean> =>
  (await addConsumer(...args)) !== undefined;

/** Like `createConsumer`, but returns the new consumer or `undefined`. */
export function addConsumer(
  nc: NatsConnection,
  { stream, name, config }: ConsumerSpec,
  metadata?: Record<string, string>,
): Promise<ConsumerInfo | undefined> {
  const settings = { ...config, ...(metadata && { metadata }) };
  const action = `create consumer ${name}`;
  const request = administer(nc, action, ({ consumers }) => consumers.add(stream, settings), CREATE_CONSUMER_MS);
  return unlessMissing(ApiCode.ConsumerExists, request);
}

/** Reports a consumer's drift. `field` is "consumer" if it is missing. */
export async function verifyConsumer(nc: NatsConnection, spec: ConsumerSpec): Promise<readonly Drift[]> {
  const found = await consumerConfig(nc, spec);
  if (found === undefined) {
    return [{ stream: spec.stream, field: "consumer", expected: "present", found: "absent" }];
  }
  return consumerDrift(spec, found);
}

/** Returns false if the consumer did not exist. */
export async function deleteConsumer(nc: NatsConnection, stream: string, name: string): Promise<boolean> {
  const request = administer(nc, `delete consumer ${name}`, ({ consumers }) => consumers.delete(stream, name));
  return (await unlessMissing(ApiCode.ConsumerNotFound, request)) !== undefined;
}

const consumerConfig = async (nc: NatsConnection, { stream, name }: ConsumerSpec): Promise<Json | undefined> =>
  (await consumerDefinition(nc, stream, name))?.config;

/** Fields that change a consumer's behaviour and that Cotal never sets. */
const FORBIDDEN_CONSUMER_FIELDS = [
  "deliver_subject",
  "deliver_group",
  "filter_subjects",
  "opt_start_time",
  "inactive_threshold",
  "backoff",
  "headers_only",
  "mem_storage",
  "pause_until",
  "rate_limit_bps",
  "flow_control",
  "idle_heartbeat",
  "priority_policy",
  "max_bytes",
] as const;

export function consumerDrift({ stream, config }: ConsumerSpec, found: Json): Drift[] {
  const mismatched = Object.entries(config)
    .filter(([field, value]) => !matchesSetting(value, found[field]))
    .map(([field, value]) => ({ stream, field, expected: value as unknown, found: found[field] }));
  const start = config.opt_start_seq === undefined ? ["opt_start_seq"] : [];
  const forbidden = [...FORBIDDEN_CONSUMER_FIELDS, ...start]
    .filter((field) => !isAbsent(found[field]))
    .map((field) => ({ stream, field, expected: undefined, found: found[field] }));
  return [...mismatched, ...forbidden];
}
