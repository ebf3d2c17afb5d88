/** Passes connections to the containers of a Compose service in turn. */
import { lookup } from "node:dns";
import { type LookupFunction, type Server, type Socket, connect, createServer } from "node:net";
import { pipeline } from "node:stream";

const SOCKET_OPTIONS = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 };

/** Returns all of a name's current addresses, starting with a different one each time. */
function rotatingLookup(): LookupFunction {
  let turn = 0;
  return (host, _options, done) =>
    lookup(host, { all: true }, (error, found) => {
      if (error !== null) return done(error, []);
      const addresses = found.toSorted((a, b) => (a.address < b.address ? -1 : 1));
      turn = (turn + 1) % addresses.length;
      done(null, [...addresses.slice(turn), ...addresses.slice(0, turn)]);
    });
}

/** Returns a function that connects to a port of the service's next container. */
export function connector(host: string): (port: number) => Socket {
  // With `autoSelectFamily`, Node tries the next address if a container refuses or does not answer.
  const options = { ...SOCKET_OPTIONS, host, lookup: rotatingLookup(), autoSelectFamily: true };
  return (port) => connect({ ...options, port });
}

function forward(from: Socket, to: Socket): void {
  pipeline(from, to, (error) => {
    if (error) for (const socket of [from, to]) socket.destroy();
  });
}

/** With `unref`, its connections do not keep the process alive. */
export function forwardingServer(host: string, port: number, { unref = false } = {}): Server {
  const connectTo = connector(host);
  return createServer(SOCKET_OPTIONS, (client) => {
    const upstream = connectTo(port);
    if (unref) for (const socket of [client, upstream]) socket.unref();
    forward(client, upstream);
    forward(upstream, client);
  });
}
