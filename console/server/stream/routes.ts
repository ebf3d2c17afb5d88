/**
 * `POST /api/stream` opens a browser's stream of change notices, and `POST /api/watch` replaces its topics. A stream
 * ends with its login, so a page learns of a revocation without asking.
 */
import { PassThrough } from "node:stream";
import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";
import { z } from "zod";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Metrics } from "../../../shared/daemon/process/metrics.ts";
import type { Login } from "../logins.ts";
import { sourceFactoryOf } from "./sources.ts";
import type { Topic } from "./topics.ts";
import { type Listener, MAX_TOPICS, Watches } from "./watches.ts";
import { createNoticeWriter } from "./writer.ts";

/** Includes terminals. */
const MAX_STREAMS_PER_LOGIN = 64;

/** The page generates `id`. `Watches` validates the topics. */
const WatchArgs = z.object({
  id: z.uuid(),
  topics: z.array(z.string().transform((topic) => topic as Topic)).max(MAX_TOPICS),
  /** None of the browser's tabs is visible. */
  isHidden: z.boolean().default(false),
});

type LoginStreams = { readonly watches: Watches; readonly listeners: Map<string, Listener> };

export type Streams = {
  /** Reads topics now. A page that loads between two polls could otherwise keep a state that neither of them saw. */
  readonly check: (login: Login, topics: Iterable<string>) => void;
};

export function addStreamRoutes(
  app: FastifyInstance,
  loginOf: (request: FastifyRequest) => Login,
  metrics: Metrics,
): Streams {
  const byLogin = new WeakMap<Login, LoginStreams>();
  const { notices, adjust } = createTelemetry(metrics);
  const setTopics = ({ watches }: LoginStreams, listener: Listener, topics: readonly Topic[]): void => {
    const before = watches.size;
    watches.set(listener, topics);
    adjust("topics", watches.size - before);
  };

  app.post("/api/stream", async (request, reply) => {
    const login = loginOf(request);
    const { id, topics, isHidden } = WatchArgs.parse(request.body);
    const streams = byLogin.get(login) ?? createLoginStreams(login);
    byLogin.set(login, streams);
    if (streams.listeners.has(id)) throw notExecuted(ErrorCode.Conflict, "that stream is already open");
    const signal = trackStream(login, reply);
    const lines = new PassThrough();
    const listener = createNoticeWriter(lines, (result) => notices.inc({ result }));
    streams.listeners.set(id, listener);
    adjust("streams", 1);
    lines.once("close", () => {
      streams.listeners.delete(id);
      adjust("streams", -1);
      setTopics(streams, listener, []);
    });
    if (signal.aborted) lines.destroy();
    signal.addEventListener("abort", () => lines.destroy());
    setTopics(streams, listener, topics);
    streams.watches.setHidden(listener, isHidden);
    return sendLines(reply, lines);
  });
  app.post("/api/watch", async (request) => {
    const streams = byLogin.get(loginOf(request));
    const { id, topics, isHidden } = WatchArgs.parse(request.body);
    const listener = streams?.listeners.get(id);
    if (streams === undefined || listener === undefined)
      throw notExecuted(ErrorCode.NotFound, "the stream is not open", "wait for it to reconnect");
    setTopics(streams, listener, topics);
    streams.watches.setHidden(listener, isHidden);
    return {};
  });
  return { check: (login, topics) => byLogin.get(login)?.watches.check(topics) };
}

/** Counts a streaming response against its login. The signal aborts when either of them ends, or on a sign-out. */
export function trackStream({ streams }: Login, reply: FastifyReply): AbortSignal {
  if (streams.size >= MAX_STREAMS_PER_LOGIN)
    throw notExecuted(ErrorCode.ResourceExhausted, "you have too many streams open", "close some tabs");
  if (reply.raw.destroyed) return AbortSignal.abort();
  const closed = new AbortController();
  streams.add(closed);
  reply.raw.once("close", () => {
    streams.delete(closed);
    closed.abort();
  });
  return closed.signal;
}

/** The headers ask proxies not to buffer or compress the response. */
export const sendLines = (reply: FastifyReply, lines: NodeJS.ReadableStream): FastifyReply =>
  reply
    .type("application/x-ndjson")
    .headers({ "x-accel-buffering": "no", "cache-control": "no-store, no-transform" })
    .send(lines);

function createLoginStreams(login: Login): LoginStreams {
  const watches = new Watches((topic) => {
    const createSource = sourceFactoryOf(topic);
    return (onEvent, signal) => createSource({ login, onEvent, signal });
  });
  login.connection.on("down", () => watches.check(["connection"]));
  login.connection.on("up", () => watches.restart());
  login.connection.on("renewed", () => watches.catchUp());
  return { watches, listeners: new Map() };
}

function createTelemetry(metrics: Metrics) {
  const gauges = {
    streams: metrics.gauge({ name: `${metrics.prefix}open_streams`, help: "Open streams of change notices." }),
    topics: metrics.gauge({
      name: `${metrics.prefix}watched_topics`,
      help: "Topics that the server watches for open pages. Each counts once per sign-in.",
    }),
  };
  const values = { streams: 0, topics: 0 };
  return {
    notices: metrics.counter({
      name: `${metrics.prefix}notices_total`,
      help: "Change notices by result: sent, or deferred because the browser was not reading.",
      labels: ["result"],
    }),
    adjust: (name: keyof typeof values, by: number): void => gauges[name].set({}, (values[name] += by)),
  };
}
