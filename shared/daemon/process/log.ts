/**
 * Writes one JSON object per line to standard output. Wraps pino so that every value is redacted, including child
 * bindings, which pino's formatters skip.
 *
 * Invariants
 * 1. Every line passes through both `scrub`, which redacts its fields, and `redactText`, which redacts the final JSON.
 * 2. Messages are fixed text. Variable data goes in fields.
 * 3. Writes are synchronous, so the last line before an exit is never lost.
 */
import { type DestinationStream, type Logger, destination as pinoDestination, pino } from "pino";
import { redactText, safeText, scrub } from "./redact.ts";

export const LOG_LEVELS = ["trace", "debug", "info", "warn", "error", "fatal", "silent"] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];
type WrittenLevel = Exclude<LogLevel, "silent">;

export type Fields = Readonly<Record<string, unknown>>;
type Write = (message: string, fields?: Fields) => void;

/** Pass a thrown value in the `err` field. */
export type Log = Readonly<Record<WrittenLevel, Write>> & {
  /** Returns a log that adds these fields to every line. */
  readonly child: (fields: Fields) => Log;
};

export type LogOptions = {
  /** The daemon's name. */
  readonly service: string;
  readonly level: LogLevel;
  /** Default: standard output. */
  readonly destination?: DestinationStream;
  /** Wall clock, epoch milliseconds. */
  readonly now?: () => number;
};

export function createLog(options: LogOptions): Log {
  const now = options.now ?? Date.now;
  const logger = pino(
    {
      level: options.level,
      base: { service: options.service },
      timestamp: () => `,"time":"${new Date(now()).toISOString()}"`,
      formatters: { level: (label) => ({ level: label }) },
      // Disable pino's error serializer, because `scrub` has already converted the error.
      serializers: { err: (value: unknown) => value },
      hooks: { streamWrite: redactText },
    },
    options.destination ?? standardOutput(),
  );
  return wrap(logger);
}

function wrap(logger: Logger): Log {
  const writerFor =
    (level: WrittenLevel): Write =>
    (message, fields) => {
      if (!logger.isLevelEnabled(level)) return;
      logger[level](scrubFields(fields), safeText(message));
    };
  return {
    trace: writerFor("trace"),
    debug: writerFor("debug"),
    info: writerFor("info"),
    warn: writerFor("warn"),
    error: writerFor("error"),
    fatal: writerFor("fatal"),
    child: (fields) => wrap(logger.child(scrubFields(fields))),
  };
}

function scrubFields(fields: Fields | undefined): Record<string, unknown> {
  const safe = scrub(fields ?? {});
  return typeof safe === "object" && safe !== null ? { ...safe } : {};
}

/** Ignores a closed pipe, on which pino stops logging. Reports any other write error once, on standard error. */
function standardOutput(): DestinationStream {
  const stream = pinoDestination({ dest: 1, sync: true });
  stream.once("error", (error: NodeJS.ErrnoException) => {
    if (error.code !== "EPIPE") process.stderr.write(`the log cannot be written: ${error.code ?? error.message}\n`);
  });
  return stream;
}

export type RepeatLimit = {
  /** At most one line per key is written in this period. */
  readonly windowMs?: number;
  /** Keys beyond this number share one limit. */
  readonly maxKeys?: number;
  /** Monotonic clock, milliseconds. */
  readonly now?: () => number;
};

export type LimitedWrite = (key: string, level: WrittenLevel, message: string, fields?: Fields) => void;

/**
 * Limits errors that a peer can trigger repeatedly. Writes the first line for a key, counts the rest of that window,
 * and adds the count to the next line as `omitted`. Memory and output stay bounded for any number of keys.
 */
export function limitRepeats(log: Log, limit: RepeatLimit = {}): LimitedWrite {
  const { windowMs = 60_000, maxKeys = 256, now = () => performance.now() } = limit;
  const seen = new Map<string, { until: number; omitted: number }>();
  const overflow = { until: 0, omitted: 0 };
  return (key, level, message, fields) => {
    const at = now();
    let entry = seen.get(key);
    if (entry === undefined) {
      if (seen.size >= maxKeys) for (const [old, { until }] of seen) if (until <= at) seen.delete(old);
      entry = seen.size >= maxKeys ? overflow : { until: at, omitted: 0 };
      if (entry !== overflow) seen.set(key, entry);
    }
    if (entry.until > at) {
      entry.omitted += 1;
      return;
    }
    log[level](message, entry.omitted === 0 ? fields : { ...fields, omitted: entry.omitted });
    entry.until = at + windowMs;
    entry.omitted = 0;
  };
}
