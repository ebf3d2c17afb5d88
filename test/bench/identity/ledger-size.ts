/**
 * Measures connect time through the real callout as the ledger grows, for the `ends` benchmark. The ledger is filled
 * with 100 credential rows per lifecycle.
 */
import { randomBytes } from "node:crypto";
import { createInbox, type NatsConnection } from "@nats-io/transport-node";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { generateLifecycleUid } from "../../../shared/core/contract/principals.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { ExchangeAnswer } from "../../../shared/identity/contract/exchange.ts";
import { type CredentialRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { rootCredentialId } from "../../../shared/identity/server/credentials/root.ts";
import { startAuthService } from "../../support/identity/auth-service.ts";
import { LAUNCHER_ENV } from "../../support/programs/retained-memory.ts";
import { OWNER } from "../../support/identity/authority-dependencies.ts";
import type { TestSpace } from "../../support/spaces/space.ts";
import { type Report, benchLine, percentile } from "../support/line.ts";
import { sized } from "../support/rounds.ts";

const SIZES = sized([100, 100_000], [100, 100_000, 1_000_000]);
const ROWS_OF_ONE = 100;
const UNCONFIRMED = 2048;
/** Connects per sample. An extra warm-up sample is discarded. */
const CONNECTS = 300;
const LOOKS = 3;
const UNLIMITED = "1000000";

/** Leaves its rows behind, so the caller must discard the space. */
export async function connectsByLedgerSize(space: TestSpace, report: Report): Promise<void> {
  const nc = await space.store();
  const service = await startAuthService(space, {
    env: {
      ...LAUNCHER_ENV,
      COTAL_AUTH_CONNECTS_PER_ACTOR: UNLIMITED,
      COTAL_AUTH_CONNECTS_PER_OWNER: UNLIMITED,
      COTAL_AUTH_CONNECTS_PER_HOST: UNLIMITED,
    },
  });
  try {
    const once = async (signedIn: ExchangeAnswer): Promise<number> => {
      const began = performance.now();
      const connection = await service.connect(signedIn);
      const took = performance.now() - began;
      await connection.close();
      return took;
    };
    const look = async (): Promise<number> => {
      // Bearer tokens expire within minutes.
      const signedIn = await service.signIn("connecting");
      const each: number[] = [];
      for (let at = 0; at < CONNECTS; at += 1) each.push(await once(signedIn));
      return percentile(each, 0.5);
    };
    let rows = 0;
    let first: number[] = [];
    for (const size of SIZES) {
      const began = performance.now();
      await fill(nc, size - rows);
      const seconds = (performance.now() - began) / 1000;
      rows = size;
      await look();
      const found: number[] = [];
      for (let at = 0; at < LOOKS; at += 1) found.push(await look());
      if (first.length === 0) first = found;
      const connect = { metric: `connect p50, ${size} rows`, unit: "ms", note: `filled in ${seconds.toFixed(1)} s` };
      report(benchLine("ends", connect, found), connect);
      if (size === SIZES[0]) continue;
      const ratio = { metric: `connect_ledger_ratio ${size}`, unit: "x", aim: "at most 1.2" };
      report(
        benchLine(
          "ends",
          ratio,
          found.map((one, at) => one / (first[at] ?? one)),
        ),
        ratio,
      );
    }
  } finally {
    await service.stop();
  }
}

/** Writes credential rows with a bounded number awaiting acknowledgement. */
async function fill(nc: NatsConnection, count: number): Promise<void> {
  const { auth } = spaceNames("main").bucket;
  const reply = createInbox();
  let sent = 0;
  let acked = 0;
  let uid = "";
  const { promise: done, resolve } = Promise.withResolvers<void>();
  const send = (): void => {
    while (sent < count && sent - acked < UNCONFIRMED) {
      if (sent % ROWS_OF_ONE === 0) uid = generateLifecycleUid(randomBytes);
      const credentialId = rootCredentialId(uid, sent);
      const row: CredentialRow = {
        credentialId,
        holderPrincipal: `${OWNER}.filler`,
        lifecycleUid: uid,
        sourceChain: ["root"],
        state: "revoked",
        exp: 0,
      };
      nc.publish(kvKey(auth, ledgerKey.cred(uid, credentialId)), JSON.stringify(row), { reply });
      sent += 1;
    }
  };
  const subscription = nc.subscribe(reply, {
    callback: () => {
      acked += 1;
      if (acked === count) resolve();
      send();
    },
  });
  send();
  if (count > 0) await done;
  subscription.unsubscribe();
}
