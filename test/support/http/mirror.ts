/** A download server on loopback, for the current test. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { onTestFinished } from "vitest";
import { freePort } from "../broker/nats-server.ts";

export const sha256 = (content: string | Buffer) => createHash("sha256").update(content).digest("hex");

/** Serves `files` by path. It never answers a request under `/silent`. */
export async function startMirror(files: Record<string, string | Buffer> = {}) {
  const port = await freePort();
  const requests: string[] = [];
  const server = createServer(({ url = "" }, response) => {
    requests.push(url);
    if (!url.startsWith("/silent")) response.writeHead(url in files ? 200 : 404).end(files[url]);
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${port}`, files, requests };
}
