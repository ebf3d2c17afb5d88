/** Simulates a power cut in which some streams lose their newest messages. */
import { cpSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { TestBroker } from "../../support/broker/nats-server.ts";

/** Copies the message files of idle streams under `root`. The returned function restarts the broker on those copies. */
export function preparePowerCut(broker: TestBroker, root: string, streams: readonly string[]): () => Promise<void> {
  const paths = readdirSync(root, { recursive: true, encoding: "utf8" });
  const copies = streams.map((stream) => {
    const path = paths.find((candidate) => candidate.endsWith(join("streams", stream, "msgs")));
    if (path === undefined) throw new Error(`no message files of ${stream} under ${root}`);
    const copy = mkdtempSync(join(broker.folder, "copy-"));
    cpSync(join(root, path), copy, { recursive: true });
    return { original: join(root, path), copy };
  });
  return async () => {
    // A clean shutdown, so that everything else is on disk.
    process.kill(broker.pid(), "SIGINT");
    await broker.ended();
    for (const { original, copy } of copies) {
      rmSync(original, { recursive: true });
      cpSync(copy, original, { recursive: true });
    }
    await broker.restart();
  };
}
