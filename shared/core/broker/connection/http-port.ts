/** Detects a `nats://` or `tls://` address that names an HTTP port. There, each side waits for the other to speak. */
import { connect } from "node:net";
import { type CotalError, ErrorCode, notExecuted } from "../../contract/errors.ts";

const TIMEOUT_MS = 750;
const DEFAULT_PORT = 4222;

/** Returns an error if the server answers a request in HTTP. Most HTTPS servers do so too, to refuse it. */
export async function httpPortError(server: string): Promise<CotalError | undefined> {
  const address = `nats://${server.replace(/^[a-z]+:\/\//i, "")}`;
  if (!URL.canParse(address)) return undefined;
  const { host, hostname, port } = new URL(address);
  if (!(await answersHttp(hostname.replace(/^\[|\]$/g, ""), Number(port || DEFAULT_PORT)))) return undefined;
  return notExecuted(
    ErrorCode.FailedPrecondition,
    `${host} is an HTTP or WebSocket port, not a broker's ordinary port`,
    `use wss://${host}/PATH, or ws:// if the port has no TLS`,
  );
}

function answersHttp(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, signal: AbortSignal.timeout(TIMEOUT_MS) });
    socket.on("error", () => resolve(false)).on("close", () => resolve(false));
    socket.once("data", (data) => {
      resolve(data.toString("latin1").startsWith("HTTP/"));
      socket.destroy();
    });
    socket.write("GET / HTTP/1.0\r\n\r\n");
  });
}
