/** Compares a process's memory with its container's limit. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { parse } from "yaml";
import { peakMiB } from "../../bench/support/resident.ts";

const COMPOSE_FILE = join(import.meta.dirname, "..", "..", "..", "docker-compose.yml");

export function expectWithinLimit(service: string, pid: number): void {
  const { memory } = parse(readFileSync(COMPOSE_FILE, "utf8")).services[service].deploy.resources.limits;
  const limitMiB = Number.parseInt(memory) * (memory.endsWith("g") ? 1024 : 1);
  expect(peakMiB(pid), `the peak memory of ${service}, in MiB`).toBeLessThan(limitMiB);
}
