/** A TCP proxy in front of a test broker that can stall or cut its connections. It closes when the test ends. */
import { once } from "node:events";
import { type AddressInfo, type Socket, connect, createServer } from "node:net";
import { onTestFinished } from "vitest";

export async function startLink(brokerPort: number, onFinished: (close: () => void) => void = onTestFinished) {
  const sockets = new Set<Socket>();
  const abandoned = new WeakSet<Socket>();
  const names = new WeakMap<Socket, string>();
  const clientOf = new WeakMap<Socket, Socket>();
  let stalled: { readonly to: Socket; readonly chunk: Buffer }[] | undefined;
  let forwarded = "";
  let isBlocked = false;
  const forward = (from: Socket, to: Socket): void => {
    sockets.add(from);
    from.on("data", (chunk: Buffer) => {
      if (abandoned.has(from)) return;
      if (stalled !== undefined) return void stalled.push({ to, chunk });
      forwarded += chunk.toString();
      to.write(chunk);
    });
    from.on("error", () => undefined);
    from.on("close", () => {
      sockets.delete(from);
      if (!abandoned.has(from)) to.destroy();
    });
  };
  const server = createServer({ noDelay: true }, (client) => {
    if (isBlocked) return void client.destroy();
    const broker = connect({ port: brokerPort, host: "127.0.0.1", noDelay: true });
    client.once("data", (login: Buffer) => names.set(broker, /"name":"([^"]*)"/.exec(login.toString())?.[1] ?? ""));
    clientOf.set(broker, client);
    forward(client, broker);
    forward(broker, client);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const cut = (): void => {
    forwarded = "";
    stalled = undefined;
    for (const socket of sockets) socket.destroy();
  };
  onFinished(() => {
    server.close();
    cut();
  });
  return {
    url: `nats://127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** Closes the current connections and discards stalled traffic. New connections are accepted. */
    cut,
    /** While blocked, every connection is closed. */
    block: (blocked: boolean): void => {
      isBlocked = blocked;
      if (blocked) cut();
    },
    /** Stops forwarding on the current connections, and no longer passes on that one side has closed. */
    abandon: (): void => {
      for (const socket of sockets) abandoned.add(socket);
    },
    /**
     * Disconnects the clients that have stalled traffic, but keeps their connections to the broker. Returns the function that
     * delivers that traffic after all, which in turn returns a reader of the broker's answers.
     */
    holdBack: (): (() => () => string) => {
      const held = (stalled ?? []).filter(({ to }) => clientOf.has(to));
      stalled = undefined;
      const brokers = new Set(held.map(({ to }) => to));
      let answers = "";
      for (const broker of brokers) {
        const client = clientOf.get(broker) as Socket;
        for (const socket of [broker, client]) abandoned.add(socket);
        client.destroy();
        broker.on("data", (chunk: Buffer) => (answers += chunk.toString()));
      }
      return () => {
        for (const { to, chunk } of held) to.write(chunk);
        return () => answers;
      };
    },
    /** The names of the abandoned connections that the broker has not closed. */
    abandonedNames: (): string[] =>
      [...sockets].filter((socket) => abandoned.has(socket)).flatMap((socket) => names.get(socket) ?? []),
    /** Calls `listener` for each new connection, before any of its traffic has passed. */
    onConnection: (listener: () => void): void => void server.prependListener("connection", listener),
    connections: (): number => sockets.size / 2,
    /** Buffers traffic in both directions until `resume`. */
    stall: (): void => {
      stalled = [];
    },
    /** Traffic that has passed without a stall since the last cut. */
    forwardedText: (): string => forwarded,
    stalledText: (): string => Buffer.concat((stalled ?? []).map(({ chunk }) => chunk)).toString(),
    resume: (): void => {
      for (const { to, chunk } of stalled ?? []) to.write(chunk);
      stalled = undefined;
    },
  };
}
