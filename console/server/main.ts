/** The console server. `cotal console` starts it as a child process, and compose runs it as a service. */
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { startHealthServer } from "../../shared/daemon/process/health-server.ts";
import { createHealth } from "../../shared/daemon/process/health.ts";
import { loadAssets } from "./assets.ts";
import { consoleConfig } from "./config.ts";
import { createConsoleMetrics, startConsole } from "./server.ts";

// The server stores nothing, so it has nothing to finish. `disconnect` means that its parent has exited.
for (const event of ["disconnect", "SIGINT", "SIGTERM"]) process.once(event, () => process.exit(0));

try {
  const { values, warnings } = consoleConfig.read({ env: process.env });
  for (const warning of warnings) process.stderr.write(`Warning: ${warning}\n`);
  const metrics = createConsoleMetrics();
  if (values.metricsPort !== undefined) {
    const log = { error: (message: string): void => void process.stderr.write(`${message}\n`) };
    await startHealthServer({ host: values.listen, port: values.metricsPort, health: createHealth(), metrics, log });
  }
  const { url } = await startConsole(values, await loadAssets(), metrics);
  process.stdout.write(`The console is at ${url}\n`);
  process.send?.({ url });
} catch (thrown) {
  const { code, next } = toCotalError(thrown);
  const message = `cannot start the console: ${(thrown as Error).message}`;
  process.exitCode = 1;
  if (process.send === undefined) process.stderr.write(`${message}\n`, () => process.exit());
  else process.send({ code, message, next }, () => process.exit());
}
