/** An HTTP proxy on loopback that forwards every request, but drops the first reply of each kind. */
import { once } from "node:events";
import { type IncomingMessage, type ServerResponse, createServer } from "node:http";
import { buffer } from "node:stream/consumers";

/**
 * `dropped` lists the lost replies, such as `register registered`, and `requests` every forwarded operation with its proof's kind.
 * The next requests get the `ownAnswers` that a test adds, as `[status, body]`, and are not forwarded.
 */
export async function startDroppingProxy(target: () => string) {
  const [dropped, requests]: [string[], string[]] = [[], []];
  const ownAnswers: [number, string][] = [];
  const forward = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const body = request.method === "POST" ? await buffer(request) : undefined;
    const own = ownAnswers.shift();
    if (own) return void response.writeHead(own[0]).end(own[1]);
    const init = { method: request.method, headers: { "content-type": "application/json" }, body };
    const upstream = await fetch(target() + request.url, init).catch(() => undefined);
    if (upstream === undefined) return void response.destroy();
    const text = await upstream.text();
    const sent = body && JSON.parse(body.toString());
    if (sent) requests.push(`${sent.request.operation} ${sent.proof.kind}`);
    const kind = sent ? `${sent.request.operation} ${JSON.parse(text).state}` : "info";
    if (dropped.includes(kind)) response.writeHead(upstream.status, { "content-type": "application/json" }).end(text);
    else {
      dropped.push(kind);
      response.destroy();
    }
  };
  const server = createServer((request, response) => void forward(request, response));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const stop = async () => {
    server.closeAllConnections();
    await once(server.close(), "close");
  };
  return { url: `http://127.0.0.1:${server.address().port}`, dropped, requests, ownAnswers, stop };
}
