/**
 * Checks that every credential issued by the auth service has a ledger row (§13.1). Connections are observed through
 * system account events and bearer tokens through exchange responses. Rows are read when the space stops.
 *
 * Both are written to the test run's directory and compared by scripts/test/issued.ts. The audit runs only under `npm
 * test`.
 *
 * The broker reports a callout connection's name but not its key. The audit therefore requires as many evidence rows
 * per name as there were connections, each with its root. A connection so old that its row may have been pruned is
 * counted as unchecked.
 */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { encodeUser } from "@nats-io/jwt";
import { ISSUED, ROWS, lineOf } from "../../../scripts/test/issued.ts";
import { type Connection, openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { createScanner } from "../../../shared/core/broker/consumers/scanner.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import { generateLifecycleUid, generateNonce } from "../../../shared/core/contract/principals.ts";
import { AuthFile } from "../../../shared/identity/keys/auth-folder.ts";
import { MAX_BEARER_SECONDS } from "../../../shared/identity/keys/bearer.ts";
import { readOrCreateKey, trustPaths } from "../../../shared/identity/keys/folder.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { inboxHash } from "../../../services/auth/authority/inbox-claim.ts";
import { type DataRecorder, currentTestFile, recordData } from "./printed.ts";
import { connectStoreObserver } from "../spaces/store-observer.ts";
import type { AuthorityRow } from "../../../shared/identity/rows/authorities.ts";
import { runActor, runGrantKey } from "../../../shared/identity/rows/runs.ts";

export type IssuedAudit = {
  /** Records a bearer token issued by the exchange. */
  readonly bearer: (bearer: string) => void;
  /** How many credentials are known by now. */
  readonly seen: () => number;
  /** Reads the rows of all issued credentials. Call it before stopping the broker. */
  readonly end: () => Promise<void>;
};

const NO_AUDIT: IssuedAudit = { bearer: () => undefined, seen: () => 0, end: () => Promise.resolve() };

type Let = { readonly client: { readonly user?: string; readonly name?: string; readonly issuer_key?: string } };

/** A timeout, because the test may have left the broker unresponsive. */
const PATIENT_MS = 5000;

/** Starts the audit of a space with sign-in. `url` is any server of the state directory's broker. */
export async function auditIssues(
  state: string,
  url: string,
  space = "main",
  keep: DataRecorder | undefined = recordData,
  credentialSeconds: number = MAX_BEARER_SECONDS,
): Promise<IssuedAudit> {
  const paths = trustPaths(state);
  const signing = join(paths.auth(space), AuthFile.FrontSigner);
  // Without an auth service there are no callout connections.
  if (keep === undefined || !existsSync(signing)) return NO_AUDIT;
  const signer = readOrCreateKey(signing, "account").publicKey;
  const account = readOrCreateKey(join(paths.spaceTrust(space), "front.nk"), "account").publicKey;
  /** Connection times, newest first, by name or user key. */
  const came = new Map<string, { readonly times: number[]; readonly whose: string }>();
  const roots = new Map<string, string>();
  const system = await news(state, url);
  system.nc.subscribe(`$SYS.ACCOUNT.${account}.CONNECT`, {
    callback: (error, message) => {
      if (error !== null) return;
      const { user = "", name = "", issuer_key: issuer } = message.json<Let>().client;
      if (issuer !== signer) return;
      const times = came.get(name)?.times ?? [];
      // A connection with its own JWT is reported by key, which has one row however often it connects.
      if (isUserKey(user)) return void came.set(user, { times: [Date.now()], whose: `${space} ${name}` });
      times.unshift(Date.now());
      came.set(name, { times, whose: `${space} ${user}` });
    },
  });
  await system.nc.flush();
  return {
    bearer: (bearer) => {
      const { act } = payloadOf(bearer);
      roots.set(`cred.${act.lifecycleUid}.${act.credentialId}`, `${space} ${act.owner}.${act.actor}`);
    },
    seen: () => [...came.values()].reduce((sum, { times }) => sum + times.length, roots.size),
    end: async () => {
      const readStartedAt = Date.now();
      const found = await Promise.race([
        system.isUp() ? rowsOf(state, url, space).catch(() => undefined) : undefined,
        sleep(PATIENT_MS, undefined, { ref: false }),
      ]);
      const note = (id: string, whose: string, row: string | undefined): void => {
        keep(ISSUED, lineOf(id, `${whose}, in ${currentTestFile()}`));
        if (found !== undefined) keep(ROWS, lineOf(id, row ?? ""));
      };
      for (const [name, { times, whose }] of came) {
        const runId = /run (\S+) client/.exec(whose)?.[1];
        const isPruned = runId !== undefined && found?.keys.has(runGrantKey(runActor(runId))) === false;
        // Daemons may still be running. The row of a connection that they make during the read may be written too late.
        const timesBeforeRead = times.filter((time) => time <= readStartedAt);
        for (const at of times.keys()) {
          const time = timesBeforeRead[at];
          const isUnchecked = isPruned || time === undefined || Date.now() - time > credentialSeconds * 1000;
          if (isUnchecked) keep(ISSUED, lineOf(`${name}#${at}`, whose));
          else note(`${name}#${at}`, whose, found?.of(name)[at]);
        }
      }
      for (const [key, whose] of roots) note(key, whose, found?.keys.has(key) === true ? key : undefined);
      await system.close();
    },
  };
}

const DELEGATED_VIEWS = new Set<unknown>(["session-caller", "session-server", "handle-holder", "exact-caller"]);

const isUserKey = (text: string): boolean => /^U[A-Z2-7]{55}$/.test(text);

type Act = {
  readonly owner: string;
  readonly actor: string;
  readonly lifecycleUid: string;
  readonly credentialId: string;
};

const payloadOf = (bearer: string): { readonly act: Act } =>
  JSON.parse(Buffer.from(bearer.split(".")[1] ?? "", "base64url").toString()) as { act: Act };

type Rows = {
  readonly keys: ReadonlySet<string>;
  /** Rows for connections with this name or user key. */
  readonly of: (name: string) => readonly string[];
};

async function rowsOf(state: string, url: string, space: string): Promise<Rows> {
  const bucket = `$KV.cotal_auth_${space}.`;
  const store = await connectStoreObserver(state, url, space);
  const [keys, retired] = [new Set<string>(), new Set<string>()];
  const evidence: { readonly key: string; readonly connId: string; readonly root: string }[] = [];
  try {
    const scanner = createScanner(store, { stream: `KV_cotal_auth_${space}`, consumer: "issued_audit" });
    await scanner.scan(
      [`${bucket}natkey.>`, `${bucket}cred.>`, `${bucket}gate.>`, `${bucket}rungrant.>`],
      ({ subject, data }) => {
        const key = subject.slice(bucket.length);
        // Pruned evidence leaves a delete marker.
        if (data.length === 0) return;
        keys.add(key);
        if (key.startsWith("gate.") && Buffer.from(data).includes('"retired"')) retired.add(key.slice("gate.".length));
        if (!key.startsWith("natkey.")) return;
        const row = JSON.parse(new TextDecoder().decode(data)) as Omit<Act, "owner" | "actor"> & {
          connId: string;
          view?: string;
        };
        // Attach sessions and handles all use one connection name.
        const connId =
          DELEGATED_VIEWS.has(row.view) && isUserKey(row.connId.split("_")[1] ?? "") ? "delegated" : row.connId;
        // A manager that no actor hosts has no root credential. Its own credential is named after its key.
        const isUnhosted = row.connId.startsWith(row.lifecycleUid) && row.view?.endsWith("-manager") === true;
        const credential = isUnhosted
          ? `epcred.manager.${row.connId.replace("_", ".")}`
          : `cred.${row.lifecycleUid}.${row.credentialId}`;
        // The digest of a bootstrap secret is recorded in its environment's authority, not in a credential row.
        const root = row.view === "environment-bootstrap" ? `bootstrap.${row.lifecycleUid}` : credential;
        evidence.push({ key, connId, root });
      },
    );
    await scanner.scan(
      [`${bucket}epcred.manager.>`, `${bucket}epgate.manager.>`],
      ({ subject }) => void keys.add(subject.slice(bucket.length)),
    );
    const records = createScanner(store, { stream: `KV_cotal_records_${space}`, consumer: "issued_audit" });
    await records.scan([`$KV.cotal_records_${space}.authority.>`], ({ data }) => {
      if (data.length === 0) return;
      const { instanceId, bootstrap } = JSON.parse(new TextDecoder().decode(data)) as AuthorityRow;
      if (bootstrap !== undefined) keys.add(`bootstrap.${instanceId}`);
    });
  } finally {
    await store.close();
  }
  const [by, byNonce] = [new Map<string, string[]>(), new Map<string, string[]>()];
  const add = (name: string, key: string) => by.set(name, [...(by.get(name) ?? []), key]);
  for (const { key, connId, root } of evidence) {
    // Pruning removes the credential rows of a retired lifecycle.
    if (!keys.has(root) && !retired.has(root.split(".")[1] ?? "")) continue;
    add(connId, key);
    const nonce = connId.split("_")[1] ?? "";
    byNonce.set(nonce, [...(byNonce.get(nonce) ?? []), key]);
    // An endpoint instance names its connection by its id alone.
    if (connId.includes("_")) add(connId.split("_")[0] ?? "", key);
    add(key.slice("natkey.".length), key);
  }
  for (const key of keys) {
    const [family, , id = ""] = key.split(".");
    if (family === "cred" && isUserKey(id)) add(id, key);
  }
  // A connection with a plain nonce is recorded under the nonce's hash, and so is the row that reserves the nonce.
  const ofPlain = (name: string) => byNonce.get(inboxHash(name))?.slice(1);
  return { keys, of: (name) => by.get(name) ?? ofPlain(name) ?? [] };
}

/** A system account user that receives every server's events. */
async function news(state: string, url: string): Promise<Connection> {
  const paths = trustPaths(state);
  const user = newKey("user");
  const jwt = await encodeUser("issued audit", user.publicKey, readOrCreateKey(paths.systemSigner, "account").pair, {
    issuer_account: readOrCreateKey(paths.systemKey, "account").publicKey,
  });
  return openConnection({
    servers: [url],
    authenticator: { jwt: () => jwt, sign: user.sign },
    inboxPrefix: inboxPrefix(generateLifecycleUid(randomBytes), generateNonce(randomBytes)),
    name: "issued audit",
    reconnect: { kind: "endless" },
  });
}
