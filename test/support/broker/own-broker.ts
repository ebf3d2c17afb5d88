/** A dedicated broker for fault injection. It stops when the test ends. */
import { onTestFinished } from "vitest";
import { type TestBroker, startBroker } from "./nats-server.ts";

export async function ownBroker(...args: Parameters<typeof startBroker>): Promise<TestBroker> {
  const started = await startBroker(...args);
  onTestFinished(() => started.stop());
  return started;
}
