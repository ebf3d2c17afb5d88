/**
 * Records process output and known secrets for the leak scan in scripts/test/secrets.ts. Active only under `npm test`.
 */
import { appendFileSync, existsSync, readFileSync, readdirSync } from "node:fs";
import { basename, join } from "node:path";
import { KNOWN, PRINTED_FOLDER, digestOf } from "../../../scripts/test/secrets.ts";
import { collectViolations } from "./violation-audit.ts";

const folder = process.env[PRINTED_FOLDER];
/** Each worker process writes its own files. */
const own = `${process.pid}`;

let testFile = "an unknown test file";

/** An audit reports its findings after the whole run, so each finding must name the file that caused it. */
export const currentTestFile = (): string => testFile;

export function setCurrentTestFile(file: string): void {
  testFile = file;
}

export type DataRecorder = (ending: string, lines: string) => void;

/** Records other data in a file with this suffix. Returns `undefined` if recording is off. */
export const recordData: DataRecorder | undefined =
  folder === undefined ? undefined : (ending, lines) => appendFileSync(join(folder, `${own}${ending}`), lines);

/** Records process output, also for the audit of permission violations. `by` identifies the process in findings. */
export function printed(by: string, text: string): void {
  collectViolations(by, text);
  if (folder !== undefined && text !== "") appendFileSync(join(folder, `${own}-${by}.txt`), text);
}

/** Registers a secret that must never be printed. Only its digest is stored. */
function neverPrinted(...secrets: readonly string[]): void {
  if (folder === undefined) return;
  const lines = secrets.filter((secret) => secret.length >= 20).map((secret) => `${digestOf(secret)}\n`);
  if (lines.length > 0) appendFileSync(join(folder, `${own}${KNOWN}`), lines.join(""));
}

/** Records a state directory's logs and registers its secrets. Call it before removing the directory. */
export function recordState(state: string): void {
  if (folder === undefined || !existsSync(state)) return;
  for (const entry of readdirSync(state, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const path = join(entry.parentPath, entry.name);
    // A broker's own stores hold messages, not logs.
    if (path.includes("/jetstream/") || path.includes("/store/")) continue;
    if (entry.name.endsWith(".log")) printed(basename(entry.name, ".log"), readFileSync(path, "utf8"));
    else neverPrinted(...secretsIn(entry.name, readFileSync(path, "utf8")));
  }
}

/** JSON fields that hold secrets. */
const SECRET_MEMBERS: ReadonlySet<string> = new Set(["d", "capability", "refreshToken", "idToken", "secret"]);

function secretsIn(name: string, text: string): string[] {
  if (name.endsWith(".secret") || name.endsWith(".nk")) return [text.trim()];
  if (!/\.(?:json|jwk)$/.test(name)) return [];
  const found: string[] = [];
  try {
    JSON.parse(text, (key, value: unknown) => {
      if (SECRET_MEMBERS.has(key) && typeof value === "string") found.push(value);
      return value;
    });
  } catch {
    // Ignore a partial file left by a killed process.
  }
  return found;
}
