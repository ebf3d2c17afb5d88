/**
 * Backs up what is needed to check the tokens of A2A-only callers, and restores it on request. A backup has no token.
 *
 * Invariant: a secret is kept only if the operator recorded it as restricted. Any other secret would work at the token
 * exchange.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import {
  ALL_CALLER_SECRETS,
  CALLER_KEY,
  CallerKeyRow,
  CallerSecretRow,
  callerSecretKey,
} from "../../shared/a2a/rows.ts";
import type { Manifest } from "../../shared/backup/format.ts";
import { readLines } from "../../shared/backup/lines.ts";
import { readGrants } from "../../shared/backup/plan.ts";
import { currentRows } from "../../shared/backup/stored-rows.ts";
import { bucketOf, parseStored } from "../../shared/core/broker/storage/bucket.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { secretFingerprint } from "../../shared/identity/contract/secret-fingerprint.ts";
import type { ActorRow } from "../../shared/identity/rows/actors.ts";
import { publishedCallers } from "./publications.ts";
import { hasFile } from "../../shared/backup/format.ts";

export const CALLERS_FILE = "a2a-callers.jsonl";

const CallerLine = z.union([CallerKeyRow, CallerSecretRow]);
type CallerLine = z.infer<typeof CallerLine>;

export type CallerTokens = {
  /** The key, and the records of the secrets that are kept. */
  readonly lines: readonly CallerLine[];
  /** Both have `owner.actor`. `ended` has the other callers of publications that had a secret. */
  readonly kept: readonly string[];
  readonly ended: readonly string[];
};

export async function* callerLines(nc: NatsConnection, space: string): AsyncGenerator<CallerLine> {
  for (const filter of [ALL_CALLER_SECRETS, CALLER_KEY]) {
    for await (const { subject, data } of currentRows(nc, spaceNames(space).bucket.records, filter))
      yield parseStored(subject, CallerLine, parseJson(data));
  }
}

export function tokensNotInBackup(): Error {
  return notExecuted(
    ErrorCode.FailedPrecondition,
    "this backup cannot keep the callers' tokens, because the version of Cotal that took it did not save them",
    "restore it without --keep-caller-tokens, and give each caller a new token",
  );
}

/** Decides whose tokens are kept, and changes nothing. `except` has names of actors, with or without their owner. */
export async function chooseCallerTokens(
  folder: string,
  manifest: Manifest,
  { except, now }: { readonly except: readonly string[]; readonly now: number },
): Promise<CallerTokens> {
  if (!hasFile(manifest, CALLERS_FILE)) throw tokensNotInBackup();
  const { actors } = await readGrants(folder, manifest.space);
  const unknown = except.find((name) => !actors.some((row) => hasName(row, name)));
  if (unknown !== undefined)
    throw notExecuted(ErrorCode.NotFound, `the backup has no actor ${unknown}`, "correct --except-callers");
  const keys: CallerLine[] = [];
  const restricted = new Map<string, CallerLine>();
  for await (const line of readLines(folder, CALLERS_FILE, CallerLine)) {
    const fingerprint = CallerSecretRow.safeParse(line).data?.fingerprint;
    if (fingerprint === undefined) keys.push(line);
    else restricted.set(fingerprint, line);
  }
  const published = await publishedCallers(folder, manifest);
  const [records, kept, ended]: [CallerLine[], string[], string[]] = [[], [], []];
  for (const row of actors) {
    const { state, secretDigest, secretExpiresAt = Infinity } = row;
    if (state !== "active" || secretDigest === undefined || secretExpiresAt <= now) continue;
    const record = restricted.get(secretFingerprint(secretDigest));
    if (record !== undefined && !except.some((name) => hasName(row, name))) {
      records.push(record);
      kept.push(dotForm(row));
    } else if (record !== undefined || published.has(dotForm(row))) ended.push(dotForm(row));
  }
  return { lines: kept.length === 0 ? [] : [...keys, ...records], kept: kept.toSorted(), ended: ended.toSorted() };
}

const hasName = (row: ActorRow, name: string): boolean => name === row.actor || name === dotForm(row);

export async function restoreCallerTokens(nc: NatsConnection, space: string, { lines }: CallerTokens): Promise<void> {
  const records = bucketOf({ store: nc, space }, "records");
  for (const line of lines) {
    const fingerprint = CallerSecretRow.safeParse(line).data?.fingerprint;
    await records.put(fingerprint === undefined ? CALLER_KEY : callerSecretKey(fingerprint), line, { ifRevision: 0 });
  }
}
