/** The public token exchange with a real identity provider, and a CLI that has only the address and CA certificate. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { DevToken, ExchangePath } from "../../shared/identity/contract/exchange.ts";
import { type AuthService, startAuthService } from "../support/identity/auth-service.ts";
import { newAuthority } from "../support/http/certificates.ts";
import { type CliResult, cli, eventually, textsOf } from "../support/programs/cli.ts";
import { ask } from "../support/identity/listeners.ts";
import { type IdentityProvider, startIdentityProvider } from "../support/identity/identity-provider.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

const authority = newAuthority();
const folder = mkdtempSync(join(tmpdir(), "cotal-public-"));
const caFile = join(folder, "ca.pem");
const ports = { main: 0, lab: 0 };
let space: TestSpace;
let idp: IdentityProvider;
let auth: AuthService;

const urlOf = (name: "main" | "lab"): string => `https://localhost:${ports[name]}`;
const keep = (name: string, text: string): string => {
  const path = join(folder, name);
  writeFileSync(path, text, { mode: 0o600 });
  return path;
};

beforeAll(async () => {
  keep("ca.pem", authority.ca);
  for (const name of ["main", "lab"] as const) {
    const { cert, key } = authority.issue();
    keep(`${name}.crt`, cert);
    keep(`${name}.key`, key);
    ports[name] = await freePort();
  }
  idp = await startIdentityProvider();
  space = await startSpace({ auth: "user", spaces: ["main", "lab"] });
  auth = await startAuthService(space, {
    env: {
      COTAL_IDP_ISSUER: idp.issuer,
      COTAL_IDP_AUDIENCE: "cotal",
      COTAL_AUTH_PUBLIC: `main=127.0.0.1:${ports.main},lab=127.0.0.1:${ports.lab}`,
      COTAL_AUTH_PUBLIC_TLS_CERT: join(folder, "{space}.crt"),
      COTAL_AUTH_PUBLIC_TLS_KEY: join(folder, "{space}.key"),
      COTAL_AUTH_CONNECTS_PER_ACTOR: "5",
      COTAL_AUTH_CONNECTS_PER_HOST: "10",
    },
  });
});
afterAll(async () => {
  await space.stop();
  await idp.stop();
  rmSync(folder, { recursive: true, force: true });
});

const exchange = (at: "main" | "lab", idToken: string, of: string = at) =>
  ask(`${urlOf(at)}/exchange`, { ca: authority.ca, body: JSON.stringify({ space: of, idToken, actor: "remote" }) });

describe("two spaces in one process", () => {
  test("W10.04 each has its own listener and keys, and rejects the other's tokens", async () => {
    const idToken = await idp.signIn("person");
    const [main, lab] = [await exchange("main", idToken), await exchange("lab", idToken)];
    expect([main.status, lab.status]).toEqual([200, 200]);
    expect(main.json["owner"]).not.toBe(lab.json["owner"]);
    for (const [at, of] of [
      ["main", "lab"],
      ["lab", "main"],
    ] as const) {
      const answer = await exchange(at, idToken, of);
      expect([answer.status, answer.json["reason"]]).toEqual([400, "other-space"]);
    }
    const bearer = String(main.json["bearer"]);
    expect((await exchange("lab", bearer)).status).toBe(401);
    const keys = await Promise.all(
      (["main", "lab"] as const).map((at) => ask(`${urlOf(at)}/jwks`, { method: "GET", ca: authority.ca })),
    );
    expect(keys[0]?.json).not.toEqual(keys[1]?.json);
  });

  test("the development issuer is reported for each space and rejected on public listeners", async () => {
    for (const name of ["main", "lab"] as const) {
      const { idToken } = DevToken.parse((await auth.post(ExchangePath.DevToken, {}, name)).body);
      expect((await exchange(name, idToken)).status).toBe(401);
      const route = await ask(`${urlOf(name)}${ExchangePath.DevToken}`, { ca: authority.ca, body: "{}" });
      expect(route.status).toBe(404);
      const lines = auth
        .log()
        .split("\n")
        .filter((line) => line.includes("THE DEVELOPMENT ISSUER IS ON"));
      expect(lines.filter((line) => line.includes(`"space":"${name}"`))).toHaveLength(1);
    }
  });
});

describe("rate limit isolation", () => {
  const denials = (of: string): string[] =>
    auth
      .log()
      .split("\n")
      .filter((line) => line.includes('"msg":"denied"'))
      .map((line) => JSON.parse(line) as { readonly space: string; readonly reason: string })
      .filter((line) => line.space === of)
      .map(({ reason }) => reason);

  async function junkTo(of: "main" | "lab", count: number): Promise<string[]> {
    const before = denials(of).length;
    const answer = await auth.signIn("victim", of);
    for (let n = 0; n < count; n += 1) {
      const outcome = auth.connect({ ...answer, bearer: `junk.of.${n}` }, "j".repeat(26));
      await expect(outcome).rejects.toMatchObject({ code: "unauthenticated" });
    }
    return eventually(
      () => denials(of).slice(before),
      (found) => found.length >= count,
      10_000,
    );
  }

  test("W10.21 an address that floods one space is not limited in the other", async () => {
    const flooded = await junkTo("main", 12);
    expect(flooded.filter((reason) => reason.startsWith("RATE_LIMITED"))).toHaveLength(2);
    const [spared] = await junkTo("lab", 1);
    expect(spared).toContain("malformed");
    const answer = await auth.signIn("victim");
    await auth.connect(answer, "v".repeat(26));
  });
});

describe("the CLI on another machine", () => {
  const state = join(folder, "state");
  const run = (
    args: readonly string[],
    env: Record<string, string> = { NODE_EXTRA_CA_CERTS: caFile },
  ): Promise<CliResult> => cli([...args, "--state", state, "--server", space.url, "--json"], { env });

  test("signs in, sends and reads with only the address and CA certificate", async () => {
    const tokenFile = keep("token", await idp.signIn("traveller"));
    const login = await run(["login", "--exchange", urlOf("main"), "--token-file", tokenFile]);
    expect([login.code, login.items()[0]]).toMatchObject([0, { kind: "login", space: "main", by: "token" }]);
    for (const args of [["send", "#general", "from afar"], ["whoami"]]) expect((await run(args)).code).toBe(0);
    const history = await run(["history", "#general"]);
    expect([history.code, textsOf(history.items())]).toEqual([0, ["from afar"]]);
  });

  test("fails with advice and stores nothing without the CA certificate", async () => {
    const other = join(folder, "other");
    const tokenFile = keep("token", await idp.signIn("traveller"));
    const args = ["login", "--exchange", urlOf("main"), "--token-file", tokenFile, "--state", other, "--json"];
    const ran = await cli(args, { env: { NODE_EXTRA_CA_CERTS: "" } });
    expect([ran.code, ran.items().at(-1)]).toMatchObject([
      3,
      { code: "unavailable", next: expect.stringContaining("NODE_EXTRA_CA_CERTS") as string },
    ]);
    expect((await cli(["whoami", "--state", other, "--json"])).code).not.toBe(0);
  });
});

describe("settings", () => {
  test("W10.21 a configured limit rejects only that actor's sixth connect in a minute", async () => {
    const answer = await auth.signIn("restless");
    const nonces = Array.from({ length: 6 }, (_, at) => String(at).repeat(26));
    const results = [];
    for (const nonce of nonces)
      results.push(
        await auth.connect(answer, nonce).then(
          () => "in",
          () => "out",
        ),
      );
    expect(results).toEqual(["in", "in", "in", "in", "in", "out"]);
    await auth.connect(await auth.signIn("calm"), "c".repeat(26));
  });

  test.each([
    ["no certificate", { COTAL_AUTH_PUBLIC: "main=127.0.0.1:0" }, "COTAL_AUTH_PUBLIC_TLS_CERT"],
    ["no space named", { COTAL_AUTH_PUBLIC: "127.0.0.1:0", COTAL_AUTH_PUBLIC_PLAIN: "true" }, "space=address:port"],
    ["no address", { COTAL_AUTH_PUBLIC: "main=nowhere", COTAL_AUTH_PUBLIC_PLAIN: "true" }, "COTAL_AUTH_PUBLIC"],
  ])("%s: exits immediately and names the setting", async (_, env, named) => {
    const error: unknown = await startAuthService(space, { name: "unfit", env }).then(
      (started) => started.stop(),
      (thrown: unknown) => thrown,
    );
    expect(String(error)).toContain(named);
    expect(String(error)).toContain('"exitCode":2');
  });

  test("a port in use blocks its space, names the setting and is retried", async () => {
    const second = startAuthService(space, {
      name: "second",
      env: {
        COTAL_SPACES: "main",
        COTAL_AUTH_PUBLIC: `127.0.0.1:${ports.main}`,
        COTAL_AUTH_PUBLIC_PLAIN: "true",
        COTAL_IDP_ISSUER: idp.issuer,
        COTAL_IDP_AUDIENCE: "cotal",
      },
      fails: "restarting after a delay",
    });
    const error: unknown = await second.catch((thrown: unknown) => thrown);
    expect(String(error)).toMatch(/can't listen on 127\.0\.0\.1:\d+ \(EADDRINUSE\)/);
    expect(String(error)).toContain("set COTAL_AUTH_PUBLIC to a free address");
    expect(String(error)).toContain("restarting after a delay");
  });
});

test("serves a renewed certificate without a restart", async () => {
  const fresh = authority.issue();
  keep("main.crt", fresh.cert);
  keep("main.key", fresh.key);
  const renewed = await eventually(
    () => auth.log(),
    (log) => log.includes("Reloaded the public exchange's certificate"),
  );
  expect(renewed).toContain("Reloaded the public exchange's certificate");
  expect((await exchange("main", await idp.signIn("person"))).status).toBe(200);
});

test("the output contains no keys or tokens", () => {
  expect(auth.log()).not.toMatch(/PRIVATE KEY|eyJ[A-Za-z0-9_-]{20,}\./);
});
