/**
 * Load generator for the `callout` benchmark: raw socket connects and HTTP exchanges. It is minimal and shared by both
 * sides, so that results reflect the responder.
 *
 * A connect is timed from opening the socket to the reply to the first PING.
 */
import { randomBytes } from "node:crypto";
import { Agent, request } from "node:http";
import { connect as dial } from "node:net";
import { connId, generateNonce } from "../../../shared/core/contract/principals.ts";
import { KEEP_ALIVE } from "../../support/keep-alive.ts";
import { answerParent } from "../support/child.ts";
import { pipelined } from "../live/jobs.ts";

/** A signed-in user. */
export type Seat = { readonly bearer: string; readonly uid: string };

export type Load =
  | { readonly kind: "seats"; readonly seats: readonly Seat[] }
  | {
      readonly kind: "connects";
      readonly port: number;
      readonly sentinel: string;
      readonly count: number;
      readonly inFlight: number;
      /** Retries per failed connect. Measured runs use none. */
      readonly again?: number;
    }
  | {
      readonly kind: "exchanges";
      /** Used round-robin. */
      readonly listeners: readonly ListenerKind[];
      /** Reused as often as needed. */
      readonly bodies: readonly string[];
      readonly count: number;
      readonly inFlight: number;
    };

export type ListenerKind = { readonly url: string; readonly headers: Readonly<Record<string, string>> };

/** Individual and total durations. */
export type Taken = { readonly each: readonly number[]; readonly ms: number };

let seats: readonly Seat[] = [];
let next = 0;

function inTurn<T>(list: readonly T[], n: number): T {
  const found = list[n % list.length];
  if (found === undefined) throw new Error("there is nobody to take turns");
  return found;
}

/** Spreads connects evenly over the users. */
const nextSeat = (): Seat => inTurn(seats, (next += 1));

function connectLine(sentinel: string, { bearer, uid }: Seat): string {
  const options = {
    verbose: false,
    pedantic: false,
    lang: "bench",
    version: "1.0.0",
    protocol: 1,
    headers: true,
    no_responders: true,
    jwt: sentinel,
    auth_token: bearer,
    name: connId(uid, generateNonce(randomBytes)),
  };
  return `CONNECT ${JSON.stringify(options)}\r\nPING\r\n`;
}

/** Returns the connect time in milliseconds. */
function connectOnce(port: number, line: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const began = performance.now();
    const socket = dial({ port, host: "127.0.0.1", noDelay: true });
    let heard = "";
    const fail = (why: string): void => {
      socket.destroy();
      reject(new Error(`a connect failed: ${why}`));
    };
    socket.setTimeout(10_000, () => fail("silence"));
    socket.once("error", ({ message }) => fail(message));
    socket.once("close", () => fail("the broker closed it"));
    socket.once("data", () => socket.write(line));
    socket.on("data", (chunk: Buffer) => {
      heard += chunk.toString("latin1");
      if (heard.includes("-ERR")) fail(heard.slice(heard.indexOf("-ERR"), heard.indexOf("-ERR") + 80));
      if (!heard.includes("PONG\r\n")) return;
      resolve(performance.now() - began);
      socket.destroy();
    });
  });
}

async function comeIn({ port, sentinel, again = 0 }: Extract<Load, { kind: "connects" }>): Promise<number> {
  for (let left = again; ; left -= 1) {
    try {
      return await connectOnce(port, connectLine(sentinel, nextSeat()));
    } catch (thrown) {
      if (left === 0) throw thrown;
    }
  }
}

const agent = new Agent(KEEP_ALIVE);

function exchangeOnce({ url, headers }: ListenerKind, body: string): Promise<number> {
  return new Promise((resolve, reject) => {
    const began = performance.now();
    const asked = request(url, { method: "POST", agent, headers: { "content-type": "application/json", ...headers } });
    asked.once("error", reject);
    asked.once("response", (response) => {
      const chunks: Buffer[] = [];
      response.on("data", (chunk: Buffer) => chunks.push(chunk));
      response.once("end", () => {
        const text = Buffer.concat(chunks).toString();
        if (response.statusCode === 200) resolve(performance.now() - began);
        else reject(new Error(`an exchange was refused with ${response.statusCode}: ${text.slice(0, 200)}`));
      });
    });
    asked.end(body);
  });
}

async function taken(count: number, inFlight: number, once: (n: number) => Promise<number>): Promise<Taken> {
  const each: number[] = [];
  const began = performance.now();
  await pipelined(count, inFlight, async (n) => void each.push(await once(n)));
  return { each, ms: performance.now() - began };
}

answerParent(async (load: Load): Promise<Taken | undefined> => {
  switch (load.kind) {
    case "seats":
      ({ seats } = load);
      return undefined;
    case "connects":
      return taken(load.count, load.inFlight, () => comeIn(load));
    case "exchanges":
      return taken(load.count, load.inFlight, (n) => exchangeOnce(inTurn(load.listeners, n), inTurn(load.bodies, n)));
  }
});
