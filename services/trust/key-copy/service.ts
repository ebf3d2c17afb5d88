/** The service `keys` of a deployment on three machines. The first machine offers the copy, and the others fetch it. */
import { once } from "node:events";
import { join } from "node:path";
import { pause } from "../../../shared/core/async/wait.ts";
import { defineConfig, setting } from "../../../shared/daemon/process/config.ts";
import { runDaemon } from "../../../shared/daemon/process/lifecycle.ts";
import { COMMON_SETTINGS, line } from "../../../shared/daemon/process/settings.ts";
import type { Loop, LoopEnd } from "../../../shared/daemon/process/supervise.ts";
import { KEY_COPY_PORT } from "../../../shared/identity/keys/copy-port.ts";
import { COPY_FILE, installCopy } from "./copy.ts";
import { createCopyServer, fetchCopy } from "./transfer.ts";

const FETCH_MS = 2000;
const [VOLUMES, TLS_FOLDER] = ["/", "/cluster"];

const config = defineConfig("COTAL_KEYS_", {
  ...COMMON_SETTINGS,
  source: setting({
    env: "COTAL_KEYS_SOURCE",
    schema: line.optional(),
    doc: "The address of the first machine. That machine itself leaves it unset.",
    example: "10.0.0.1",
  }),
});

async function offerUntilStopped(loop: Loop): Promise<LoopEnd> {
  const server = createCopyServer(TLS_FOLDER, join(VOLUMES, COPY_FILE));
  server.listen({ port: KEY_COPY_PORT, signal: loop.stopping }, () => loop.ok());
  await once(server, "close");
  return { kind: "done" };
}

async function fetchUntilStopped(source: string, loop: Loop): Promise<LoopEnd> {
  let installed: string | undefined;
  while (!loop.stopping.aborted) {
    const copy = await fetchCopy(TLS_FOLDER, `https://${source}:${KEY_COPY_PORT}`, loop.stopping);
    if (copy !== installed) installCopy(VOLUMES, copy);
    installed = copy;
    loop.ok();
    await pause(FETCH_MS, loop.stopping);
  }
  return { kind: "done" };
}

void runDaemon({
  name: "keys",
  config,
  start: ({ values: { source }, supervise }) => {
    if (source === undefined) supervise("offer", offerUntilStopped);
    else supervise("fetch", (loop) => fetchUntilStopped(source, loop), { capMs: 5000 });
    return Promise.resolve({ stopIntake: () => undefined, drain: () => undefined });
  },
});
