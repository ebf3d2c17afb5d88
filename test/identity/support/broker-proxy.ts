/**
 * A NATS proxy that can inject messages to the client. Tests need it because a real broker accepts no publishes on
 * `$SYS.REQ.USER.AUTH`.
 */
import { type Server, type Socket, connect as dial, createServer } from "node:net";
import { once } from "node:events";
import { freePort } from "../../support/broker/nats-server.ts";

export type BrokerProxy = {
  readonly url: string;
  /** Delivers a message to the subject's subscriber. Throws if there is none. */
  readonly inject: (subject: string, message: InjectedMessage) => Promise<void>;
  readonly stop: () => Promise<void>;
};

export type InjectedMessage = {
  /** Publishes to this subject go to `heard` instead of the broker. */
  readonly reply: string;
  readonly data: Uint8Array;
  readonly headers?: Readonly<Record<string, string>>;
};

type Subscriber = { readonly socket: Socket; readonly sid: string };

const CRLF = Buffer.from("\r\n");
const WITH_PAYLOAD = /^(?:H?PUB|H?MSG) /;

/** Calls `heard` with the subject of every publish under `replies`. */
export async function startBrokerProxy(
  upstream: number,
  replies: string,
  heard: (subject: string) => void,
): Promise<BrokerProxy> {
  const subscribers = new Map<string, Subscriber>();
  const open = new Set<Socket>();
  const server: Server = createServer((client) => {
    const broker = dial(upstream, "127.0.0.1");
    for (const [one, other] of [
      [client, broker],
      [broker, client],
    ] as const) {
      open.add(one);
      one.on("error", () => undefined);
      one.once("close", () => {
        open.delete(one);
        other.destroy();
      });
    }
    broker.on(
      "data",
      framed((_, frame) => void client.write(frame)),
    );
    client.on(
      "data",
      framed((line, frame) => {
        const [verb = "", subject = "", ...rest] = line.split(" ");
        if (verb === "SUB") subscribers.set(subject, { socket: client, sid: rest.at(-1) ?? "" });
        if (verb.endsWith("PUB") && subject.startsWith(replies)) heard(subject);
        else broker.write(frame);
      }),
    );
  });
  const port = await freePort();
  server.listen(port, "127.0.0.1");
  await once(server, "listening");
  return {
    url: `nats://127.0.0.1:${port}`,
    inject: async (subject, { reply, data, headers }) => {
      const to = subscribers.get(subject);
      if (to === undefined || to.socket.destroyed) throw new Error(`nobody has subscribed to ${subject}`);
      const head = headers === undefined ? undefined : headerBlock(headers);
      const sizes = head === undefined ? String(data.length) : `${head.length} ${head.length + data.length}`;
      const line = `${head === undefined ? "MSG" : "HMSG"} ${subject} ${to.sid} ${reply} ${sizes}\r\n`;
      const whole = Buffer.concat([Buffer.from(line), head ?? Buffer.alloc(0), data, CRLF]);
      if (!to.socket.write(whole)) await drained(to.socket);
    },
    stop: async () => {
      for (const socket of open) socket.destroy();
      server.close();
      await once(server, "close");
    },
  };
}

function drained(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      socket.off("drain", done).off("close", done);
      resolve();
    };
    socket.on("drain", done).on("close", done);
  });
}

function headerBlock(headers: Readonly<Record<string, string>>): Buffer {
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  return Buffer.from(`NATS/1.0\r\n${lines.join("")}\r\n`);
}

/** Splits a stream into frames (a line and optional payload), so that injection never lands inside one. */
function framed(take: (line: string, frame: Buffer) => void): (chunk: Buffer) => void {
  let held: Buffer = Buffer.alloc(0);
  return (chunk) => {
    held = held.length === 0 ? chunk : Buffer.concat([held, chunk]);
    for (;;) {
      const end = held.indexOf(CRLF);
      if (end === -1) return;
      const line = held.subarray(0, end).toString("latin1");
      const payload = WITH_PAYLOAD.test(line) ? Number(line.split(" ").at(-1)) + CRLF.length : 0;
      const size = end + CRLF.length + payload;
      if (held.length < size) return;
      take(line, held.subarray(0, size));
      held = held.subarray(size);
    }
  };
}
