/** Resolving a session's identity before connecting. */
import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { resolveIdentity } from "../../../shared/identity/client/identity.ts";
import { resolveTarget } from "../../../shared/sdk/session/options.ts";
import { connect } from "../../../shared/sdk/index.ts";
import { NO_COMMANDS } from "../../../shared/profiles/client-profiles.ts";
import { Account } from "../../../shared/core/contract/permission-row.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { generateLifecycleUid, generateNonce, principal } from "../../../shared/core/contract/principals.ts";
import { formatCreds } from "../../../shared/identity/keys/creds.ts";
import { mintUser } from "../../../shared/profiles/jwt.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { refusal } from "../../support/refusal.ts";

const OWNER = `u_${"a".repeat(26)}`;
const folder = mkdtempSync(join(tmpdir(), "cotal-identity-"));
const uid = generateLifecycleUid(randomBytes);
const inboxNonce = generateNonce(randomBytes);
let text = "";

async function mint(actor: string, nonce = inboxNonce, role?: string, hasKeyInbox = false): Promise<string> {
  const signer = newKey("account");
  const key = newKey("user");
  const { jwt } = await mintUser({
    profile: "agent",
    account: Account.Front,
    accountKey: signer.publicKey,
    signer,
    userKey: key.publicKey,
    expires: Math.floor(Date.now() / 1000) + 3600,
    limits: { subs: 100, payload: 1_000_000 },
    name: "Alice",
    scope: {
      space: "main",
      holder: { principal: principal(OWNER, actor), uid },
      inboxNonce: nonce,
      plainInbox: hasKeyInbox ? key.publicKey : undefined,
      allowSubscribe: ["general"],
      allowPublish: ["general"],
      ...NO_COMMANDS,
      ...(role === undefined ? {} : { role }),
    },
  });
  return formatCreds(jwt, key);
}

beforeAll(async () => {
  text = await mint("alice");
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe("a static credential", () => {
  test("gives principal, uid, inbox, name and space", () => {
    const me = resolveIdentity({ credentials: { kind: "static", text } }, randomBytes);
    expect(me).toMatchObject({ id: `${OWNER}.alice`, uid, name: "Alice", space: "main", mode: "auth" });
    expect(me.inboxPrefix).toBe(`_INBOX_${uid}_${inboxNonce}`);
    expect(me.allowSubscribe).toEqual(["general"]);
  });

  test("W2.05: a mismatched principal fails before connecting", async () => {
    const options = {
      servers: ["127.0.0.1:1"],
      credentials: { kind: "static", text } as const,
      principal: `${OWNER}.mallory`,
    };
    const events: unknown[] = [];
    const asked = connect({ ...options, onEvent: (event) => events.push(event) });
    await expect(asked).rejects.toMatchObject({ code: ErrorCode.FailedPrecondition, outcome: "not-executed" });
    expect(events).toEqual([]);
  });

  test("another space or a role that it does not hold fails the same way", () => {
    const credentials = { kind: "static", text } as const;
    expect(refusal(() => resolveIdentity({ credentials, space: "lab" }, randomBytes)).code).toBe("failed-precondition");
    expect(refusal(() => resolveIdentity({ credentials, role: "ops" }, randomBytes)).code).toBe("failed-precondition");
  });

  test("W2.04: rereads the file on each connect and accepts a new nkey for the same identity", async () => {
    const file = join(folder, "alice.creds");
    writeFileSync(file, text);
    const me = resolveIdentity({ credentials: { kind: "static", file } }, randomBytes);
    const source = me.authenticator as { jwt: () => string };
    const first = source.jwt();
    writeFileSync(file, await mint("alice"));
    const second = source.jwt();
    expect(second).not.toBe(first);
    writeFileSync(file, await mint("mallory"));
    expect(refusal(() => source.jwt()).code).toBe(ErrorCode.FailedPrecondition);
    writeFileSync(file, await mint("alice", generateNonce(randomBytes)));
    expect(refusal(() => source.jwt()).code).toBe(ErrorCode.FailedPrecondition);
  });

  test("W10.02 names the inbox after its key, which for a file needs strict mode", async () => {
    onTestFinished(() => void vi.unstubAllEnvs());
    const file = join(folder, "keyed.creds");
    const keyed = await mint("alice", inboxNonce, undefined, true);
    writeFileSync(file, keyed);
    const resolve = (source: { file: string } | { text: string }) =>
      resolveIdentity({ credentials: { kind: "static", ...source } }, randomBytes);
    const [ofKey, ofLifecycle] = [expect.stringMatching(/^_INBOX_U[A-Z2-7]{55}$/), `_INBOX_${uid}_${inboxNonce}`];
    expect([resolve({ text: keyed }).inboxPrefix, resolve({ file }).inboxPrefix]).toEqual([ofKey, ofLifecycle]);

    vi.stubEnv("COTAL_STRICT", "true");
    const me = resolve({ file });
    // `text` is like a credential from an earlier version, which does not permit that inbox.
    expect([me.inboxPrefix, resolve({ text }).inboxPrefix]).toEqual([ofKey, ofLifecycle]);
    const source = me.authenticator as { jwt: () => string };
    expect(keyed).toContain(source.jwt());
    writeFileSync(file, await mint("alice", inboxNonce, undefined, true));
    expect(refusal(() => source.jwt()).message).toContain("another key");

    vi.stubEnv("COTAL_STRICT", "1");
    expect(refusal(() => resolve({ file })).message).toContain("neither true nor false");
  });

  test("rejects an invalid credential without echoing it", () => {
    const secret = "SUAM".repeat(14);
    const error = refusal(() => resolveIdentity({ credentials: { kind: "static", text: secret } }, randomBytes));
    expect(error.message).not.toContain("SUAM");
  });
});

describe("an open space", () => {
  test("the owner is local and the caller supplies the uid", () => {
    const me = resolveIdentity({ credentials: { kind: "open", actor: "bob", uid }, space: "my lab" }, randomBytes);
    expect(me).toMatchObject({ id: "local.bob", uid, mode: "open", space: "my_lab", name: "bob" });
    expect(me.inboxPrefix.startsWith(`_INBOX_${uid}_`)).toBe(true);
  });

  test("a malformed uid, actor or name is refused", () => {
    for (const credentials of [
      { kind: "open", actor: "b-b" },
      { kind: "open", actor: "" },
      { kind: "open", actor: "bob", uid: "short" },
    ] as const) {
      expect(refusal(() => resolveIdentity({ credentials }, randomBytes)).code).toBe(ErrorCode.BadRequest);
    }
  });

  test("W6.11: a name of 129 characters, or of two lines, is refused at connect", () => {
    const credentials = { kind: "open", actor: "bob" } as const;
    for (const name of ["n".repeat(129), "", "a\nb"]) {
      expect(refusal(() => resolveIdentity({ credentials, name }, randomBytes)).code).toBe(ErrorCode.BadRequest);
    }
    expect(resolveIdentity({ credentials, name: "n".repeat(128) }, randomBytes).name).toHaveLength(128);
  });
});

describe("W10.01: join links", () => {
  const open = { kind: "open", actor: "bob" } as const;

  test("give server, space, channels and secret, and TLS where they ask for it", () => {
    const plain = resolveTarget({
      link: "cotal://s3cret@broker.example/lab?channel=a,b&channels=c",
      credentials: open,
    });
    expect(plain).toMatchObject({ servers: ["broker.example:4222"], tls: undefined, channels: ["a", "b", "c"] });
    expect(plain.identity).toMatchObject({ space: "lab" });
    expect(plain.identity.credentials).toMatchObject({ secret: { kind: "token", token: "s3cret" } });
    expect(JSON.stringify(plain.servers)).not.toContain("s3cret");
    expect(resolveTarget({ link: "cotals://broker.example:7/lab", credentials: open }).tls).toEqual({});
  });

  test("a secret excludes a credential, and a link excludes servers", () => {
    const link = "cotal://u:p@broker.example/main";
    const credentials = { kind: "static", text } as const;
    expect(refusal(() => resolveTarget({ link, credentials })).code).toBe(ErrorCode.BadRequest);
    expect(refusal(() => resolveTarget({ link, servers: ["a:1"], credentials: open })).code).toBe(ErrorCode.BadRequest);
    expect(refusal(() => resolveTarget({ credentials: open })).code).toBe(ErrorCode.BadRequest);
  });
});
