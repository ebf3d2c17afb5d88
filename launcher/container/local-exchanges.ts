/**
 * Loaded into each Node process of the `cli` container. Clients send secrets without TLS only to a loopback address, so
 * this forwards each space's exchange port on 127.0.0.1 to `auth-edge`.
 */
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { forwardingServer } from "./forward.ts";

const FOLDER = "/desk/run";

for (const name of existsSync(FOLDER) ? readdirSync(FOLDER) : []) {
  if (!/^exchange-.*\.json$/.test(name)) continue;
  const port = Number(/127\.0\.0\.1:(\d+)/.exec(readFileSync(join(FOLDER, name), "utf8"))?.[1] ?? 0);
  const server = forwardingServer("auth-edge", port, { unref: true }).listen(port, "127.0.0.1").unref();
  server.on("error", (error: NodeJS.ErrnoException) => {
    // The parent process already forwards this port.
    if (error.code !== "EADDRINUSE") throw error;
  });
}
