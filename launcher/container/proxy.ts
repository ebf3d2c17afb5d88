/**
 * A TCP proxy that gives a scaled Compose service one host port, since Docker publishes a port for only one container.
 * For each argument `SERVICE:PORT` it listens on PORT, and passes connections to the service's containers in turn.
 */
import { lookup } from "node:dns";
import { type LookupFunction, type Socket, connect, createServer } from "node:net";
import { pipeline } from "node:stream";

const SOCKET_OPTIONS = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 };
const MAX_CONNECTIONS = 4096;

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

function forward(from: Socket, to: Socket): void {
  pipeline(from, to, (error) => {
    if (error) for (const socket of [from, to]) socket.destroy();
  });
}

function listen(host: string, port: number): void {
  // With `autoSelectFamily`, Node tries the next address if a container refuses or does not answer.
  const target = { ...SOCKET_OPTIONS, host, port, lookup: rotatingLookup(), autoSelectFamily: true };
  const server = createServer(SOCKET_OPTIONS, (client) => {
    const upstream = connect(target);
    forward(client, upstream);
    forward(upstream, client);
  });
  server.maxConnections = MAX_CONNECTIONS;
  server.listen(port);
}

for (const route of process.argv.slice(2)) {
  const [host = "", port] = route.split(":");
  listen(host, Number(port));
}
process.once("SIGTERM", () => process.exit());
