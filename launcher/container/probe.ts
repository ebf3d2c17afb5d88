/** The proxy's requests to other services. They avoid `fetch`, whose library would take more memory than the rest. */
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { connect } from "node:net";
import { text } from "node:stream/consumers";

const PROBE_MS = 3000;

/** Returns the response's body, or `undefined` unless its status is 200. With `json`, the request is a POST. */
export async function tryRequest(url: string, json?: object): Promise<string | undefined> {
  const post = json === undefined ? {} : { method: "POST", headers: { "content-type": "application/json" } };
  const sent = request(url, { ...post, agent: false, signal: AbortSignal.timeout(PROBE_MS) });
  sent.on("error", () => undefined).end(JSON.stringify(json));
  try {
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    const body = await text(response);
    return response.statusCode === 200 ? body : undefined;
  } catch {
    return undefined;
  }
}

export async function acceptsConnections(host: string, port: number): Promise<boolean> {
  const socket = connect(port, host).on("error", () => undefined);
  try {
    await once(socket, "connect", { signal: AbortSignal.timeout(PROBE_MS) });
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}
