/** Entry point of the CLI process: runs one command, flushes its output and exits. */
import { watchBrokenPipe } from "./core/output/output.ts";
import { run } from "./run.ts";

/** Exiting would drop output that is still buffered for a slow pipe reader. */
function flush(stream: NodeJS.WriteStream): Promise<void> {
  if (stream.writableLength === 0 || stream.destroyed) return Promise.resolve();
  return new Promise((resolve) => {
    stream.once("close", resolve);
    stream.write("", () => resolve());
  });
}

async function main(): Promise<never> {
  watchBrokenPipe();
  const code = await run(process.argv.slice(2));
  await Promise.all([process.stdout, process.stderr].map(flush));
  // A handle left open by a library must not keep a finished command alive.
  process.exit(code);
}

// The build bundles this file as CommonJS, which has no top-level await.
void main();
