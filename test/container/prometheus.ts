/** Queries a compose project's Prometheus, and shortens its intervals in a copy of the repository. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Compose } from "./support/compose.ts";
import type { Checkout } from "../support/programs/documented.ts";

export type Series = { readonly metric: Readonly<Record<string, string>>; readonly value: readonly [number, string] };
type Target = { readonly labels: { readonly job: string }; readonly health: string };

function replaceIn({ root }: Checkout, file: string, pattern: RegExp, replacement: string): void {
  const path = join(root, "deploy", file);
  writeFileSync(path, readFileSync(path, "utf8").replaceAll(pattern, replacement));
}

/** Otherwise a test waits up to half a minute for each new instance or value. */
export function scrapeOften(copy: Checkout): void {
  for (const file of ["prometheus.yml", "prometheus-broker.yml"])
    replaceIn(copy, file, /(?<=_(?:interval|timeout): )\d+s/g, "2s");
}

/** Shortens the delays of alerts, keeping the broker's alert first. rules.test.ts checks the real delays. */
export function alertSooner(copy: Checkout, delay = "20s"): void {
  replaceIn(copy, "rules.yml", / for: 15s$/gm, " for: 0s");
  replaceIn(copy, "rules.yml", / for: (?:30s|45s|1m|2m)$/gm, ` for: ${delay}`);
  // An instance then counts at once for CotalInstanceLost.
  replaceIn(copy, "rules.yml", /\[5m:15s\](?=\)\[30m)/g, "[15s:15s]");
  replaceIn(copy, "rules.yml", /(?<=process_start_time_seconds < )60/g, "0");
  replaceIn(copy, "alertmanager/routes.yml", /(?<= group_(?:wait|interval): )\d+s/g, "3s");
}

export async function prometheusApi<T>(base: string, path: string): Promise<T> {
  const response = await fetch(`${base}/api/v1/${path}`);
  if (!response.ok) throw new Error(`${decodeURIComponent(path)}: ${await response.text()}`);
  return ((await response.json()) as { readonly data: T }).data;
}

export const query = async (base: string, expression: string): Promise<Series[]> =>
  (await prometheusApi<{ result: Series[] }>(base, `query?query=${encodeURIComponent(expression)}`)).result;

/** Each scraped instance, such as `delivery up`, in sorted order. */
export async function targets({ prometheus }: Compose): Promise<string[]> {
  const { activeTargets } = await prometheusApi<{ activeTargets: Target[] }>(prometheus, "targets?state=active");
  return activeTargets.map(({ labels, health }) => `${labels.job} ${health}`).toSorted();
}

/** The names of the alerts that an expression over `ALERTS` selects. */
export const alerts = async ({ prometheus }: Compose, expression = 'ALERTS{alertstate="firing"}'): Promise<string[]> =>
  (await query(prometheus, expression)).map(({ metric }) => metric["alertname"] ?? "");
