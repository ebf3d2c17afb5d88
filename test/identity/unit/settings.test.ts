/** Compound settings of the auth service. */
import { describe, expect, test } from "vitest";
import { authConfig } from "../../../services/auth/config.ts";
import { DEFAULT_LIMIT_SIZES } from "../../../services/auth/edge/connect-limits.ts";
import { DEFAULT_PROBES } from "../../../services/auth/edge/probing-budget.ts";
import { DEFAULT_WINDOW } from "../../../services/auth/edge/selection-windows.ts";
import { enrolPolicy, idpSettings } from "../../../services/auth/idp-settings.ts";
import { loopbackListeners } from "../../../services/auth/loopback-listeners.ts";
import { publicListeners } from "../../../services/auth/public-listeners.ts";
import { refusal } from "../../support/refusal.ts";

const read = (env: Record<string, string>) => authConfig.read({ env }).values;
const listenersOf = (env: Record<string, string>) => publicListeners(read({ COTAL_AUTH_PUBLIC_PLAIN: "true", ...env }));
const TLS = {
  COTAL_AUTH_PUBLIC_PLAIN: "",
  COTAL_AUTH_PUBLIC_TLS_CERT: "/tls/{space}.crt",
  COTAL_AUTH_PUBLIC_TLS_KEY: "/tls/{space}.key",
};

test("an unknown role is refused, with the roles that exist", () => {
  expect(read({ COTAL_AUTH_ROLES: "primary" }).roles).toBe("primary");
  expect(() => read({ COTAL_AUTH_ROLES: "plane" })).toThrow(/COTAL_AUTH_ROLES: .*primary/);
});

test("a variable that is no setting has no effect, and causes a warning", () => {
  const address = "main=0.0.0.0:7480";
  expect(read({ COTAL_AUTH_LOOPBACK: address })).not.toEqual(read({}));
  expect(authConfig.read({ env: { COTAL_AUTH_FACE: address } })).toEqual({
    values: read({}),
    warnings: [expect.stringContaining("COTAL_AUTH_FACE is set, but there is no such setting")],
  });
});

describe("identity providers", () => {
  const idpOf = (env: Record<string, string>) => idpSettings(read(env));
  const IDP = { COTAL_IDP_ISSUER: "https://login.example.com", COTAL_IDP_AUDIENCE: "cotal" };

  test("accepts a provider, the development issuer, or neither when sign-in is not served", () => {
    expect(idpOf(IDP)).toMatchObject({ issuer: "https://login.example.com", audience: "cotal" });
    expect(idpOf({ COTAL_AUTH_DEV_ISSUER: "true" })).toBeUndefined();
    expect(idpOf({ COTAL_AUTH_ROLES: "primary" })).toBeUndefined();
    expect(idpOf({ COTAL_SPACE_AUTH: "static" })).toBeUndefined();
  });

  test("a provider's users need a grant, unless the operator chooses otherwise", () => {
    const DEV = { COTAL_AUTH_DEV_ISSUER: "true" };
    const settings = [IDP, { ...IDP, ...DEV }, { ...IDP, COTAL_AUTH_POLICY: "auto" }, DEV];
    expect(settings.map((env) => enrolPolicy(read(env)))).toEqual(["granted", "granted", "auto", "auto"]);
  });

  test.each([
    [
      "an issuer without an audience",
      { COTAL_IDP_ISSUER: IDP.COTAL_IDP_ISSUER, COTAL_AUTH_DEV_ISSUER: "true" },
      /AUDIENCE is not/,
    ],
    ["an audience without an issuer", { COTAL_IDP_AUDIENCE: "cotal", COTAL_AUTH_DEV_ISSUER: "true" }, /ISSUER is not/],
    ["nothing", {}, /cannot authenticate users/],
    ["a plain HTTP issuer", { ...IDP, COTAL_IDP_ISSUER: "http://login.example.com" }, /https/],
    ["keys over plain HTTP", { ...IDP, COTAL_IDP_JWKS: "http://login.example.com/keys" }, /https/],
  ])("refused when the process starts: %s", (_, env, message) => {
    expect(refusal(() => idpOf(env))).toMatchObject({
      code: "bad-request",
      message: expect.stringMatching(message) as string,
    });
  });
});

describe("public listeners", () => {
  test("are disabled by default", () => {
    expect(publicListeners(read({}))("main")).toBeUndefined();
    expect(publicListeners(read({ ...TLS, COTAL_AUTH_PUBLIC_PROXIES: "10.0.0.0/8" }))("main")).toBeUndefined();
  });

  test("W10.04 only named spaces get a listener, each with its own files", () => {
    const listeners = listenersOf({
      COTAL_SPACES: "main,lab,third",
      COTAL_AUTH_PUBLIC: "main=0.0.0.0:8443, lab=[::1]:0",
      ...TLS,
    });
    expect(listeners("main")).toEqual({
      host: "0.0.0.0",
      port: 8443,
      tls: { cert: "/tls/main.crt", key: "/tls/main.key" },
      proxies: [],
    });
    expect(listeners("lab")).toMatchObject({ host: "::1", port: 0, tls: { cert: "/tls/lab.crt" } });
    expect(listeners("third")).toBeUndefined();
  });

  test.for(["lab", "lab,+"])("a bare address applies to the only space in %s", (spaces) => {
    const listeners = listenersOf({ COTAL_SPACES: spaces, COTAL_AUTH_PUBLIC: "127.0.0.1:8443" });
    expect([listeners("lab"), listeners("main")]).toEqual([{ host: "127.0.0.1", port: 8443, proxies: [] }, undefined]);
  });

  test("each space must be named when the set of spaces is not fixed", () => {
    const later = listenersOf({
      COTAL_SPACES: "*",
      COTAL_AUTH_PUBLIC: "later=127.0.0.1:1",
      COTAL_AUTH_PUBLIC_PROXIES: "::1,10.0.0.0/8",
    });
    expect(later("later")).toEqual({ host: "127.0.0.1", port: 1, proxies: ["::1", "10.0.0.0/8"] });
  });

  test.each([
    [
      "a bare address with several spaces",
      { COTAL_SPACES: "main,lab", COTAL_AUTH_PUBLIC: "127.0.0.1:1" },
      /has no space name/,
    ],
    [
      "a bare address without a fixed set of spaces",
      { COTAL_SPACES: "*", COTAL_AUTH_PUBLIC: "127.0.0.1:1" },
      /has no space name/,
    ],
    ["a space that is not served", { COTAL_AUTH_PUBLIC: "lab=127.0.0.1:1" }, /names lab, which is not served/],
    ["a duplicate space", { COTAL_AUTH_PUBLIC: "main=127.0.0.1:1,127.0.0.1:2" }, /names main twice/],
    [
      "neither TLS nor plain HTTP",
      { COTAL_AUTH_PUBLIC: "127.0.0.1:1", COTAL_AUTH_PUBLIC_PLAIN: "false" },
      /needs a certificate/,
    ],
    [
      "a certificate without its key",
      { ...TLS, COTAL_AUTH_PUBLIC: "127.0.0.1:1", COTAL_AUTH_PUBLIC_TLS_KEY: "" },
      /needs a certificate and its key/,
    ],
    [
      "both TLS and plain HTTP",
      { ...TLS, COTAL_AUTH_PUBLIC: "127.0.0.1:1", COTAL_AUTH_PUBLIC_PLAIN: "true" },
      /plain HTTP and a certificate/,
    ],
  ])("%s is refused", (_, env, message) => {
    const error = refusal(() => listenersOf(env));
    expect([error.code, error.message]).toEqual(["bad-request", expect.stringMatching(message)]);
    expect(error.next).toBeTruthy();
  });

  test.each([
    "localhost:1",
    "main=host:1",
    "127.0.0.1",
    "127.0.0.1:65536",
    "127.0.0.256:1",
    "::1:1",
    "[127.0.0.1]:1",
    "a.b=127.0.0.1:1",
    "=127.0.0.1:1",
    "https://127.0.0.1:1",
  ])("rejects the listener %s", (text) => {
    expect(refusal(() => read({ COTAL_AUTH_PUBLIC: text })).message).toContain("COTAL_AUTH_PUBLIC: expected");
  });

  test.each(["everybody", "10.0.0.0/0", "0.0.0.0/33", "10.0.0.0/8/8", "::/129", "loopback", "10.0.0.0/-1"])(
    "rejects the trusted proxy %s",
    (text) => {
      expect(refusal(() => read({ COTAL_AUTH_PUBLIC_PROXIES: text })).message).toContain("COTAL_AUTH_PUBLIC_PROXIES");
    },
  );
});

test("W10.21 limits are configurable and have the documented defaults", () => {
  const { connectsPerActor, connectsPerOwner, connectsPerHost, probes, exchanges, ...rest } = read({});
  const { actor, owner, host } = DEFAULT_LIMIT_SIZES;
  expect([connectsPerActor, connectsPerOwner, connectsPerHost]).toEqual([actor.burst, owner.burst, host.burst]);
  expect([probes, exchanges]).toEqual([DEFAULT_PROBES.burst, 128]);
  expect({ refusals: rest.selectionRefusals, seconds: rest.selectionSeconds }).toEqual(DEFAULT_WINDOW);
  expect(read({ COTAL_AUTH_CONNECTS_PER_OWNER: "7" }).connectsPerOwner).toBe(7);
  for (const none of ["0", "-1", "1.5", "many"]) {
    expect(refusal(() => read({ COTAL_AUTH_CONNECTS_PER_HOST: none })).message).toContain(
      "COTAL_AUTH_CONNECTS_PER_HOST",
    );
  }
});

describe("the loopback exchange in a container", () => {
  const placesOf = (env: Record<string, string>) => loopbackListeners(read({ COTAL_SPACES: "main,lab", ...env }));
  const BOTH = {
    COTAL_AUTH_LOOPBACK: "main=0.0.0.0:7480,lab=0.0.0.0:7481",
    COTAL_AUTH_LOOPBACK_SECRET_FILE: "/keys/{space}/face.capability",
  };

  test("on a host it uses the loopback address and an optional port", () => {
    expect(placesOf({})("main")).toEqual({ kind: "machine", port: 0 });
    expect(placesOf({ COTAL_SPACES: "main", COTAL_AUTH_LOOPBACK_PORT: "8443" })("main")).toEqual({
      kind: "machine",
      port: 8443,
    });
  });

  test("each named space has its own address and secret file, and others stay on loopback", () => {
    const places = placesOf({ ...BOTH, COTAL_SPACES: "main,lab,third" });
    expect(places("lab")).toEqual({
      kind: "container",
      host: "0.0.0.0",
      port: 7481,
      secretFile: "/keys/lab/face.capability",
    });
    expect(places("third")).toEqual({ kind: "machine", port: 0 });
  });

  test.each([
    ["an address without a secret file", { COTAL_AUTH_LOOPBACK_SECRET_FILE: "" }, /must be set together/],
    ["a secret file without an address", { COTAL_AUTH_LOOPBACK: "" }, /must be set together/],
    [
      "two addresses for one space",
      { COTAL_AUTH_LOOPBACK: "main=0.0.0.0:1,main=0.0.0.0:2" },
      /COTAL_AUTH_LOOPBACK .*twice/,
    ],
    ["a space that is not served", { COTAL_AUTH_LOOPBACK: "other=0.0.0.0:1" }, /COTAL_AUTH_LOOPBACK .*other/],
    ["an address without a space name", { COTAL_AUTH_LOOPBACK: "0.0.0.0:1" }, /has no space name/],
  ])("refused when the process starts: %s", (_, env, message) => {
    expect(refusal(() => placesOf({ ...BOTH, ...env }))).toMatchObject({
      code: "bad-request",
      message: expect.stringMatching(message) as string,
    });
  });
});
