/** The arguments and the output of a client process, on one of the three machines or on the laptop. */
import { join } from "node:path";
import { z } from "zod";
import type { EventBody } from "../history.ts";
import { HOSTS } from "../topology.ts";

export const [root, host] = z.tuple([z.string(), z.enum(HOSTS)]).parse(process.argv.slice(2));

/** The operator's state directory. Its token exchange is on loopback, and so on this machine. */
export const state = join(root, "desk");

/** Writes to a pipe are synchronous on Linux, so a kill loses no event. */
export function record(event: EventBody): void {
  process.stdout.write(`${JSON.stringify({ at: Date.now(), machine: host, ...event })}\n`);
}

export function log(source: string, detail: unknown): void {
  const text = detail instanceof Error ? detail.message : JSON.stringify(detail);
  console.error(new Date().toISOString(), source, text);
}
