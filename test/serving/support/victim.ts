/** Runs one party as a process that kills itself just before or after a durable write. See `crashes.ts`. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { WriteCrashPoint } from "../../../shared/core/broker/storage/write.ts";
import type { Configuration } from "../../../shared/serving/rows/records.ts";
import { ServingClient, type ServingClientOptions } from "../../../shared/serving/index.ts";
import type { ApplicationSetup } from "./parts.ts";

export type Victim = { readonly url: string; readonly state: string; readonly point: WriteCrashPoint } & Party;
export type Party =
  | { readonly party: "processor"; readonly configuration: Configuration }
  | { readonly party: "gateway" }
  | { readonly party: "application"; readonly setup: ApplicationSetup; readonly effects: string }
  | { readonly party: "client"; readonly options: ServingClientOptions; readonly operation: number };

const [victim] = (await once(process, "message")) as [Victim];
process.on("disconnect", () => process.exit(0));
const kill = (): void => void process.kill(process.pid, "SIGKILL");
const crashAt = { ...victim.point, kill };

if (victim.party === "client") {
  // The preloaded `dying-writes.ts` kills it.
  await new Promise((resolve) => process.send?.("ready", resolve));
  await new ServingClient(victim.options).send(victim.operation, "a");
  process.exit(0);
}
const { hostApplication, joinAsDaemon } = await import("./parts.ts");
if (victim.party === "application") {
  await hostApplication(victim.setup, {
    handle: ({ key }) => {
      if (crashAt.when === "after") writeFileSync(join(victim.effects, key), "first");
      kill();
      return "unreachable";
    },
  });
  process.send?.("ready");
} else if (victim.party === "gateway") {
  process.send?.((await (await joinAsDaemon(victim)).startGateway({ crashAt })).url);
} else {
  const parts = await joinAsDaemon(victim);
  process.send?.("ready", () => parts.startProcessor(victim.configuration, { crashAt }));
}
