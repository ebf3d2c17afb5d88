/**
 * The address of a local broker's monitoring routes. They have no authentication, so their path is a secret. The broker
 * chooses the port, and writes it to a file in its folder.
 */
import { randomBytes } from "node:crypto";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { parseJson } from "../core/contract/json.ts";
import { listIfThere, readIfThere } from "../core/files.ts";
import { createPrivate } from "../identity/keys/folder.ts";

export type BrokerMonitor = { readonly path: string; readonly portsFolder: string };

const Ports = z.looseObject({ monitoring: z.array(z.string()) });

const folderOf = (state: string): string => join(state, "broker");
const pathFile = (state: string): string => join(folderOf(state), "monitor-path");
const portsFiles = (state: string): string[] =>
  listIfThere(folderOf(state))
    .filter((name) => name.endsWith(".ports"))
    .map((name) => join(folderOf(state), name));

export function prepareBrokerMonitor(state: string): BrokerMonitor {
  const path = createPrivate(pathFile(state), () => `/${randomBytes(16).toString("hex")}`);
  return { path, portsFolder: folderOf(state) };
}

/** A killed broker leaves its file behind, so call this before each start. */
export function forgetBrokerMonitor(state: string): void {
  for (const file of portsFiles(state)) rmSync(file, { force: true });
}

/** Returns undefined until the broker has written its port. */
export function brokerMonitorUrl(state: string): string | undefined {
  const [file] = portsFiles(state);
  const origin = file && Ports.safeParse(parseJson(readIfThere(file) ?? "")).data?.monitoring[0];
  return origin ? `${origin}${readIfThere(pathFile(state))?.trim()}` : undefined;
}
