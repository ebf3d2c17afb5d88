/** Which credentials are valid before, during and after a live signing key rotation. */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import { cli } from "../../support/programs/cli.ts";
import { failure } from "../../support/refusal.ts";
import { AuthFile, formerKeyFile, nextKeyFile } from "../../../shared/identity/keys/auth-folder.ts";
import { type AuthService, startAuthService } from "../../support/identity/auth-service.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { type JSONWebKeySet, compactVerify, createLocalJWKSet } from "jose";
import type { Minted } from "../../support/spaces/clients.ts";

let space: TestSpace;
let people: TestSpace;
let auth: AuthService;
beforeAll(async () => {
  [space, people] = await Promise.all([startSpace(), startSpace({ auth: "user", delivery: false })]);
  auth = await startAuthService(people);
});
afterAll(async () => {
  await auth?.stop();
  await Promise.all([space?.stop(), people?.stop()]);
});

const signer = (): string =>
  readFileSync(join(space.state, "spaces", "main", "provisioner", "front-signer.nk"), "utf8");
const keys = async (what: string, { state, url } = space) => {
  const ran = await cli(["keys", what, "--state", state, "--server", url, "--json"]);
  if (ran.code !== 0) throw new Error(`${ran.out} ${ran.err}`);
  return ran.items()[0];
};

/** Whether the credential can connect. */
async function enters({ jwt, sign, view }: Minted): Promise<void> {
  const connection = await openConnection({
    servers: [space.url],
    authenticator: { jwt: () => jwt, sign },
    inboxPrefix: inboxPrefix(view.uid, view.inboxNonce),
    name: "test",
    reconnect: { kind: "bounded", attempts: 1 },
  });
  await connection.close();
}

/** Checks that the delivery service serves requests and writes to the store. */
async function joins(as: Minted): Promise<void> {
  const membership = await space.call("durable-join", { channel: "general", cursor: 0 }, { as, endpoint: "delivery" });
  expect(membership).toMatchObject({ state: "joined" });
}

// Each in a space of its own.
describe.concurrent("A.07 rotation of signing keys", () => {
  test("old keys stay valid until the rotation is finished", async () => {
    const old = await space.mint({ actor: "old", subscribe: ["general"] });
    const before = signer();
    expect(await keys("rotate")).toMatchObject({ kind: "rotated", keys: 7 });
    expect(signer()).not.toBe(before);
    await enters(old);
    // A daemon that was not restarted still works with its old keys.
    const between = await space.mint({ actor: "between", subscribe: ["general"] });
    await enters(between);
    await joins(between);
    await space.provisioner.kill("SIGTERM");
    await space.provisioner.restart();
    const fresh = await space.mint({ actor: "fresh", subscribe: ["general"] });
    await enters(fresh);
    await enters(old);
    expect(await keys("finish")).toMatchObject({ kind: "rotation-finished", keys: 7 });
    expect(await failure(enters(old))).toMatchObject({ code: "unauthenticated" });
    await enters(fresh);
    const later = await space.mint({ actor: "later", subscribe: ["general"] });
    await enters(later);
    // The delivery service was not restarted at all: its connections end, and it comes back with its new keys.
    await expect.poll(() => joins(later).then(() => "joined", String)).toBe("joined");
    expect(await keys("finish")).toMatchObject({ keys: 0 });
  });

  test("A.07 rotates the callout and bearer keys while users connect", async () => {
    const own = (file: string): string => join(people.state, "spaces", "main", "auth", file);
    const [curve, bearerKey] = [AuthFile.Curve, AuthFile.Bearer].map((file) => readFileSync(own(file), "utf8"));
    const restarted = async (): Promise<void> => {
      await auth.kill("SIGTERM");
      await auth.restart();
    };
    const published = async () =>
      createLocalJWKSet((await (await fetch(`${auth.exchangeFile().url}/jwks`)).json()) as JSONWebKeySet);
    const before = await auth.signIn("early");
    expect(await keys("rotate", people)).toMatchObject({ kind: "rotated", keys: 7 });
    await auth.connect(before);
    await restarted();
    await auth.connect(before);
    const publishedEarly = await published();
    const between = await auth.signIn("between");
    expect(kidOf(between.bearer)).toBe(kidOf(before.bearer));
    expect(await keys("finish", people)).toMatchObject({ kind: "rotation-finished", keys: 7, switched: 2 });
    // The broker now encrypts to the new curve key, which this process already has.
    await auth.connect(between);
    await restarted();
    const after = await auth.signIn("late");
    await auth.connect(after);
    // A key is published before its first token, and until its last one expires.
    await compactVerify(after.bearer, publishedEarly);
    await compactVerify(before.bearer, await published());
    // An old bearer token is valid until it expires. Its sentinel has an old signature too.
    await auth.connect({ ...before, sentinel: after.sentinel });
    // An explicit rejection lets the client fetch a new one immediately.
    expect(await failure(auth.connect(before))).toMatchObject({ code: "unauthenticated" });
    expect(kidOf(after.bearer)).not.toBe(kidOf(before.bearer));
    expect(readFileSync(own(AuthFile.Curve), "utf8")).not.toBe(curve);
    // The old private keys are gone.
    expect(
      [nextKeyFile(AuthFile.Curve), formerKeyFile(AuthFile.Curve), nextKeyFile(AuthFile.Bearer)].filter((file) =>
        existsSync(own(file)),
      ),
    ).toEqual([]);
    const { d } = JSON.parse(bearerKey ?? "") as { d: string };
    expect(readFileSync(own(formerKeyFile(AuthFile.Bearer)), "utf8")).not.toContain(d);
    expect(await keys("finish", people)).toMatchObject({ keys: 0, switched: 0 });
  });
});

const kidOf = (bearer: string): unknown => Reflect.get(decodeHead(bearer), "kid");
const decodeHead = (bearer: string): object =>
  JSON.parse(Buffer.from(bearer.split(".")[0] ?? "", "base64url").toString()) as object;
