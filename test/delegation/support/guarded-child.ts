/** Hosts a guarded action in a process that a test can kill. The handler appends each goal that it runs to a file. */
import { once } from "node:events";
import { appendFileSync } from "node:fs";
import { defineAction, guardedBy, hostEndpoint, z } from "../../../shared/sdk/endpoint/index.ts";

export type GuardedSetup = Readonly<Record<"url" | "text" | "endpoint" | "guard" | "log", string>>;

const [{ url, text, endpoint, guard, log }] = (await once(process, "message")) as [GuardedSetup];
process.on("disconnect", () => process.exit(0));
const run = defineAction({ name: "run", input: z.string(), traits: [guardedBy(guard, { timeoutMs: 3000 })] });
await hostEndpoint(
  { servers: [url], credentials: { kind: "static", text } },
  {
    endpoint,
    clusters: [{ urn: `${endpoint}.v1`, revision: 1, commands: [run] }],
    handlers: { run: async (id: string) => appendFileSync(log, `${id}\n`) },
  },
);
process.send?.("ready");
