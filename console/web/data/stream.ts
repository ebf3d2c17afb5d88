/**
 * Receives the server's change notices. Browsers open at most six HTTP/1.1 connections to a server, so all tabs share
 * one stream: the tab that holds a lock reads it, and broadcasts its lines to the others.
 *
 * Invariants
 * 1. The server sends a notice for each topic that it starts to watch, so nothing is missed between streams.
 * 2. Every tab notices silence by itself. A visible tab then takes the stream over, in case its holder is frozen.
 */
import type { StreamLine, Topic } from "../../server/stream/topics.ts";
import { type Failure, isSignedIn, post, readLines } from "./api.ts";

export type StreamListener = {
  readonly onLine: (line: StreamLine) => void;
  readonly onLost: (reason: string) => void;
};

/** What a tab, or all of them together, needs from the server. */
type Interest = { readonly topics: readonly Topic[]; readonly isHidden: boolean };

type TabMessage =
  | { readonly type: "line"; readonly line: StreamLine }
  | { readonly type: "lost"; readonly reason: string; readonly isHidden: boolean }
  | ({ readonly type: "topics"; readonly tab: string } & Interest);

/** The server sends a line at once, and then at least every 10 seconds. */
const FIRST_LINE_MS = 8000;
const SILENCE_MS = 25_000;
const RETRY = { firstMs: 250, maxMs: 5000 };
/** Tabs repeat their topics on each heartbeat. One that misses this many has crashed or is frozen. */
const MAX_MISSED = 3;
const SILENT = "live updates are not arriving";
const NAME = "stream";

const tab = crypto.randomUUID();
const tabs = new Map<string, Interest & { missed: number }>();
let channel: BroadcastChannel | undefined;
let listener: StreamListener;
let ownTopics: readonly Topic[] = [];
let watchdog: number | undefined;
/** Aborts this tab's wait for the lock, or its use of it. */
let turn = new AbortController();
/** Set while this tab reads the stream. */
let current: { readonly sendTopics: () => void; readonly fail: (reason: string) => void } | undefined;

export function startStream(streamListener: StreamListener): void {
  listener = streamListener;
  channel = new BroadcastChannel(NAME);
  channel.addEventListener("message", ({ data }) => receive(data as TabMessage));
  addEventListener("pagehide", () => broadcast({ type: "topics", tab, topics: [], isHidden: true }));
  document.addEventListener("visibilitychange", () => setTopics(ownTopics));
  expectLine(SILENCE_MS);
  requestLock(false);
}

export function setTopics(topics: readonly Topic[]): void {
  ownTopics = topics;
  broadcast({ type: "topics", tab, topics, isHidden: document.hidden });
}

/** Sends a message to every tab, including this one. */
function broadcast(message: TabMessage): void {
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- A channel has no target origin.
  channel?.postMessage(message);
  receive(message);
}

function receive(message: TabMessage): void {
  if (message.type === "topics") {
    tabs.set(message.tab, { ...message, missed: 0 });
    return current?.sendTopics();
  }
  expectLine(SILENCE_MS);
  if (message.type === "lost") {
    listener.onLost(message.reason);
    // A hidden tab would retry late, because browsers slow its timers.
    if (message.isHidden && !document.hidden) requestLock(true);
    return;
  }
  listener.onLine(message.line);
  if (message.line.topic !== undefined) return;
  for (const [id, other] of tabs) if ((other.missed += 1) > MAX_MISSED) tabs.delete(id);
  setTopics(ownTopics);
}

function expectLine(withinMs: number): void {
  clearTimeout(watchdog);
  watchdog = window.setTimeout(() => {
    if (current !== undefined) return current.fail(SILENT);
    listener.onLost(SILENT);
    expectLine(SILENCE_MS);
    if (!document.hidden) requestLock(true);
  }, withinMs);
}

function requestLock(steal: boolean): void {
  turn.abort();
  if (!isSignedIn.get()) return;
  const { signal } = (turn = new AbortController());
  navigator.locks
    .request(NAME, steal ? { steal } : { signal }, () => keepReading(signal))
    // Unless this tab has given up its turn, another has taken the lock.
    .catch(() => signal.aborted || requestLock(false));
}

async function keepReading(signal: AbortSignal): Promise<void> {
  for (let waitMs = RETRY.firstMs; isSignedIn.get() && !signal.aborted;) {
    const startedAt = Date.now();
    const reason = await readStream(signal);
    if (signal.aborted) return;
    broadcast({ type: "lost", reason, isHidden: document.hidden });
    waitMs = Date.now() - startedAt > SILENCE_MS ? RETRY.firstMs : Math.min(2 * waitMs, RETRY.maxMs);
    await new Promise((resolve) => setTimeout(resolve, waitMs));
  }
}

const interestOfAll = (): Interest => ({
  topics: [...new Set([...tabs.values()].flatMap(({ topics }) => topics))].toSorted(),
  isHidden: [...tabs.values()].every(({ isHidden }) => isHidden),
});

/** Reads one stream until it ends, and returns the reason. */
async function readStream(turnSignal: AbortSignal): Promise<string> {
  const id = crypto.randomUUID();
  const ended = new AbortController();
  const signal = AbortSignal.any([turnSignal, ended.signal]);
  let sent = interestOfAll();
  /** One request at a time sets the topics, so that the last one wins. The first is the stream's own. */
  let isSending = true;
  const sendTopics = (): void => {
    const interest = interestOfAll();
    if (isSending || JSON.stringify(interest) === JSON.stringify(sent)) return;
    [isSending, sent] = [true, interest];
    post("watch", { id, ...interest }, { signal }).then(onSent, ({ message }: Failure) => ended.abort(message));
  };
  const onSent = (): void => {
    isSending = false;
    sendTopics();
  };
  const stream = (current = { sendTopics, fail: (reason: string) => ended.abort(reason) });
  expectLine(FIRST_LINE_MS);
  try {
    const response = await post("stream", { id, ...sent }, { signal });
    onSent();
    for await (const line of readLines<StreamLine>(response)) broadcast({ type: "line", line });
  } catch (thrown) {
    if ((thrown as Failure).next !== undefined) ended.abort((thrown as Failure).message);
  }
  if (current === stream) current = undefined;
  ended.abort("the connection to the console server was lost");
  return String(ended.signal.reason);
}
