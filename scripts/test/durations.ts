/** Reads and writes the generated file with each test file's last recorded run. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { z } from "zod";

export const DURATIONS_FILE = "test/durations.json";

const Entry = z.strictObject({
  seconds: z.number().nonnegative().optional(),
  /** The processor time of the file and of the processes that it started. Quick and container files have none. */
  cpuSeconds: z.number().nonnegative().optional(),
  /** A commit at which the file passed. */
  passedAt: z.string().optional(),
});

export type Entry = z.infer<typeof Entry>;
export type Durations = ReadonlyMap<string, Entry>;

export function parseDurations(text: string): Durations {
  return new Map(Object.entries(z.record(z.string(), Entry).parse(JSON.parse(text))));
}

export function readDurations(): Durations {
  return existsSync(DURATIONS_FILE) ? parseDurations(readFileSync(DURATIONS_FILE, "utf8")) : new Map();
}

/** Writes one sorted line per file, so that Git can merge two recordings. */
export function writeDurations(durations: Durations): void {
  const lines = [...durations].map(([file, entry]) => `  ${JSON.stringify(file)}: ${JSON.stringify(entry)}`);
  writeFileSync(DURATIONS_FILE, `{\n${lines.toSorted().join(",\n")}\n}\n`);
}

export const isMeasured = (durations: Durations, file: string): boolean => durations.get(file)?.seconds !== undefined;
