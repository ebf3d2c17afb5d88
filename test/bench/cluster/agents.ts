/** Online agents that send each other direct messages: with the SDK, or with nats.js alone on the same brokers. */
import { AckPolicy, jetstream, jetstreamManager } from "@nats-io/jetstream";
import { SignJWT, decodeJwt, importJWK } from "jose";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { retry } from "../../../shared/core/async/retry.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { ExchangeAt } from "../../../shared/identity/client/exchange.ts";
import { loadOrCreateDevIssuer } from "../../../shared/identity/keys/dev-issuer.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { DEFAULT_LIMITS, connect } from "../../../shared/sdk/index.ts";
import { connectStoreObserver } from "../../support/spaces/store-observer.ts";
import { pause, sinceStamp, stamp } from "../live/jobs.ts";
import { percentile } from "../support/line.ts";

export type Place = { readonly state: string; readonly servers: readonly string[]; readonly space: string };

export type Agents = {
  readonly count: number;
  /** The stream that stores their messages. */
  readonly stream: string;
  /** Another agent sends the text to this one. */
  readonly send: (to: number, text: string) => Promise<unknown>;
  /** Replaces the listener. */
  readonly onText: (listener: (agent: number, text: string) => void) => void;
  readonly close: () => Promise<void>;
};

const AT_ONCE = 8;
const ACTORS_PER_OWNER = 20;
const BARE_STREAM = "BENCH_AGENTS";
const TEXT_BYTES = 128;
/** Time for the last messages of a run to arrive. */
const TAIL_MS = 1000;
const RESEND_MS = 500;
const TOKEN_MARGIN_MS = 30_000;

export const numbers = (count: number): number[] => Array.from({ length: count }, (_, n) => n);

/** The development issuer signs in many people, because one may have only a limited number of actors. */
export async function credentialsOf({ state, space }: Place, name: string, number: number) {
  const own = signedIn({ actor: `${name}_${number}`, state, space });
  const { jwk } = loadOrCreateDevIssuer(trustPaths(state).auth(space));
  const issue = async (): Promise<string> =>
    new SignJWT(decodeJwt(await own.idToken()))
      .setSubject(`${name}_${Math.floor(number / ACTORS_PER_OWNER)}`)
      .setProtectedHeader({ alg: "EdDSA", kid: "dev", typ: "JWT" })
      .sign(await importJWK(jwk, "EdDSA"));
  // As after `cotal login`, a token is used until it is about to expire.
  let token: string | undefined;
  const idToken = async (): Promise<string> => {
    if (token === undefined || decodeJwt(token).exp * 1000 < Date.now() + TOKEN_MARGIN_MS) token = await issue();
    return token;
  };
  return { ...own, idToken, exchange: (own.exchange as () => ExchangeAt)() };
}

export async function cotalAgents(place: Place, count: number): Promise<Agents> {
  let listener = (_agent: number, _text: string): void => undefined;
  const sessions = await mapConcurrent(numbers(count), AT_ONCE, async (agent) => {
    const session = await connect({
      servers: [...place.servers],
      credentials: await credentialsOf(place, "on", agent),
    });
    session.onItem(({ text }) => listener(agent, text));
    return session;
  });
  return {
    count,
    stream: spaceNames(place.space).dm,
    send: (to, text) => sessions[(to + 1) % count].dm(sessions[to].me.id, text),
    onText: (next) => void (listener = next),
    close: async () => {
      await Promise.all(sessions.map((session) => session.close()));
    },
  };
}

/** One replicated stream, and one replicated consumer for each agent. There is no presence and no inbox for posts. */
export async function bareAgents({ state, servers, space }: Place, count: number): Promise<Agents> {
  let listener = (_agent: number, _text: string): void => undefined;
  const open = (agent: number) => connectStoreObserver(state, servers[agent % servers.length], space);
  const admin = await open(0);
  const { streams, consumers } = await jetstreamManager(admin.nc);
  await streams.add({ name: BARE_STREAM, subjects: [`${BARE_STREAM}.*`], num_replicas: 3 });
  const clients = await mapConcurrent(numbers(count), AT_ONCE, async (agent) => {
    const connection = await open(agent);
    const name = `agent_${agent}`;
    const config = { durable_name: name, filter_subject: `${BARE_STREAM}.${agent}`, ack_policy: AckPolicy.Explicit };
    await consumers.add(BARE_STREAM, config);
    const js = jetstream(connection.nc);
    const consumer = await js.consumers.get(BARE_STREAM, name);
    const reading = await consumer.consume({
      // As short as the SDK's pulls, because that decides how soon a lost pull is replaced.
      expires: DEFAULT_LIMITS.pullExpiresMs,
      callback: (message) => {
        message.ack();
        listener(agent, message.string());
      },
    });
    return { connection, js, reading };
  });
  return {
    count,
    stream: BARE_STREAM,
    send: (to, text) => clients[(to + 1) % count].js.publish(`${BARE_STREAM}.${to}`, text),
    onText: (next) => void (listener = next),
    close: async () => {
      for (const { reading } of clients) reading.stop();
      await Promise.all(clients.map(({ connection }) => connection.close()));
      await retry({ retryIf: () => true, attempts: 5, delay: 1000 }, () => streams.delete(BARE_STREAM));
      await admin.close();
    },
  };
}

/** Sends at a steady rate. Returns the p99 time from a send to its reader, in which a missing message is infinite. */
export async function p99Ms(agents: Agents, perSecond: number, seconds: number): Promise<number> {
  const total = perSecond * seconds;
  const times: number[] = [];
  const began = { ms: performance.now(), stamp: stamp() };
  agents.onText((_, text) => {
    if (text >= began.stamp) times.push(sinceStamp(text));
  });
  for (let sent = 0; sent < total; sent += 1) {
    const earlyMs = began.ms + (sent * 1000) / perSecond - performance.now();
    if (earlyMs > 0) await pause(earlyMs);
    agents.send(sent % agents.count, stamp().padEnd(TEXT_BYTES, ".")).catch(() => undefined);
  }
  await pause(TAIL_MS);
  return percentile([...times, ...Array(Math.max(0, total - times.length)).fill(Infinity)], 0.99);
}

/** Sends to every agent again and again. Returns the seconds until each has received a message that was sent from now. */
export async function secondsUntilAllReceive(agents: Agents, limitMs = 120_000): Promise<number> {
  const began = stamp();
  const waiting = new Set(numbers(agents.count));
  let lastMs = 0;
  agents.onText((agent, text) => {
    if (text >= began && waiting.delete(agent)) lastMs = sinceStamp(began);
  });
  while (waiting.size > 0) {
    if (sinceStamp(began) > limitMs) throw new Error(`${waiting.size} agents received nothing within ${limitMs} ms`);
    for (const agent of waiting) agents.send(agent, stamp()).catch(() => undefined);
    await pause(RESEND_MS);
  }
  return lastMs / 1000;
}
