/**
 * Loads a server's certificate and reloads it when the files change, so renewal needs no restart.
 *
 * Invariants
 * 1. An unusable pair (partly written, or with a mismatched key) is reported once and the previous pair stays in use.
 * 2. Files are compared by content, so a swapped symlink is detected.
 * 3. No message includes file contents.
 * 4. The certificate's expiry time is reported on load and once a day.
 */
import { X509Certificate, createHash } from "node:crypto";
import type { Server } from "node:https";
import { type SecureContextOptions, createSecureContext } from "node:tls";
import { pollInterval } from "../../core/async/timings.ts";
import { redactText } from "../process/redact.ts";
import { inspectSecret } from "../process/secrets.ts";
import { CotalError, ErrorCode } from "../../core/contract/errors.ts";

export type TlsFiles = {
  /** Path of the PEM certificate and its intermediates. */
  readonly cert: string;
  readonly key: string;
  readonly pollMs?: number;
};

export type TlsEvent =
  /** Expiry time of the certificate in use, in epoch milliseconds. It may be in the past. */
  | { readonly kind: "expiry"; readonly at: number }
  | { readonly kind: "renewed" }
  /** The new files are unusable, so the previous pair stays in use. */
  | { readonly kind: "reload-failed"; readonly cause: unknown }
  /** The key file is accessible to other users. */
  | { readonly kind: "exposed"; readonly warning: string };

/** For error messages: the name of the server, and of the settings that hold the two paths. */
export type TlsSource = { readonly name: string; readonly cert: string; readonly key: string };

const POLL_MS = pollInterval(10_000);
const DAY_MS = 86_400_000;

type Pair = Required<Pick<SecureContextOptions, "cert" | "key" | "minVersion">>;

export type WatchedCertificate = {
  readonly pair: Pair;
  /** Updates the server whenever the files change. Returns a function that stops watching. */
  readonly watch: (server: Pick<Server, "setSecureContext">) => () => void;
};

/** Reads both files. Throws `failed-precondition`, naming the setting at fault. */
export function loadCertificate(
  files: TlsFiles,
  source: TlsSource,
  onEvent: (event: TlsEvent) => void,
): WatchedCertificate {
  let expiresAt = Number.NaN;
  const reportExpiry = (): void => onEvent({ kind: "expiry", at: expiresAt });
  const read = (): Pair => {
    const cert = readPem(files.cert, source.cert, source);
    const key = readPem(files.key, source.key, source);
    const pair = validatePair(cert.text, key.text, source);
    expiresAt = leafCertificateExpiry(cert.text);
    reportExpiry();
    if (key.warning !== undefined) {
      onEvent({ kind: "exposed", warning: `the file ${redactText(files.key)} ${key.warning}` });
    }
    return pair;
  };
  // Hash before reading, so that the first poll catches a change in between.
  let lastHash = hashFiles(files);
  return {
    pair: read(),
    watch: (server) => {
      const timer = setInterval(() => {
        const currentHash = hashFiles(files);
        if (currentHash === lastHash) return;
        lastHash = currentHash;
        try {
          server.setSecureContext(read());
          onEvent({ kind: "renewed" });
        } catch (cause) {
          onEvent({ kind: "reload-failed", cause });
        }
      }, files.pollMs ?? POLL_MS);
      const daily = setInterval(reportExpiry, DAY_MS);
      for (const interval of [timer, daily]) interval.unref();
      return () => {
        clearInterval(timer);
        clearInterval(daily);
      };
    },
  };
}

function validatePair(cert: string, key: string, source: TlsSource): Pair {
  const pair = { cert, key, minVersion: "TLSv1.2" } as const;
  try {
    createSecureContext(pair);
    return pair;
  } catch (error) {
    // Report only the code: the error message could quote the key.
    const code = error instanceof Error && "code" in error ? String(error.code) : "not PEM";
    throw certificateError(source, `${source.cert} and ${source.key} are not a matching certificate and key (${code})`);
  }
}

function leafCertificateExpiry(cert: string): number {
  return Date.parse(new X509Certificate(cert).validTo);
}

function readPem(
  path: string,
  setting: string,
  source: TlsSource,
): { readonly text: string; readonly warning?: string } {
  const read = inspectSecret(path);
  if (read.ok) return read;
  throw certificateError(source, `the file ${redactText(path)} of ${setting} ${read.why}`);
}

function hashFiles(files: TlsFiles): string {
  const hash = createHash("sha256");
  for (const path of [files.cert, files.key]) {
    const read = inspectSecret(path);
    hash.update(read.ok ? `ok\0${read.text}\0` : `not\0${read.why}\0`);
  }
  return hash.digest("base64");
}

function certificateError({ name }: TlsSource, reason: string): CotalError {
  return new CotalError(ErrorCode.FailedPrecondition, `cannot load the certificate of the ${name}: ${reason}`, {
    next: "provide the certificate chain and its key as PEM files that this process can read",
  });
}
