/** Resolving the space and server from options, join links and the state directory. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { UsageError } from "../../../cli/core/exit.ts";
import { resolveTarget, requireUserAuth } from "../../../cli/core/connection/target.ts";
import { brokersAt } from "../../../shared/core/broker/connection/addresses.ts";
import { ownIdentity } from "../../../shared/daemon/process/process-identity.ts";
import { writeStackRecord } from "../../../shared/local/stack-record.ts";
import { defaultState, prepareState, writeSavedSettings } from "../../../shared/local/state-folder.ts";
import { trustPaths, writePrivate } from "../../../shared/identity/keys/folder.ts";
import { refusal } from "../../support/refusal.ts";

let state: string;
beforeEach(() => {
  state = mkdtempSync(join(tmpdir(), "cotal-target-"));
  prepareState(state);
});
afterEach(() => rmSync(state, { recursive: true, force: true }));

describe("the server", () => {
  test("a fresh folder means the default port on this machine", () => {
    expect(resolveTarget({ state })).toMatchObject({ server: "nats://127.0.0.1:4222", space: "main" });
  });

  test.each([
    ["nats://a:1,nats://b:2,nats://c:3", { servers: ["nats://a:1", "nats://b:2", "nats://c:3"] }],
    ["a:1, [::1]:2", { servers: ["nats://a:1", "nats://[::1]:2"] }],
    ["a:1,tls://b:2", { servers: ["nats://a:1", "tls://b:2"], tls: {} }],
    ["wss://a/x,y,wss://b/z", { servers: ["wss://a/x,y", "wss://b/z"] }],
  ])("%s names several brokers", (server, options) => {
    expect(brokersAt(resolveTarget({ state, server }).server)).toEqual(options);
  });

  test.each([
    ["a:1,", "neither an address"],
    ["a:1,http://b:2", "neither an address"],
    ["a:1,user:password@b:2", "contains a secret"],
  ])("%s is refused for its second address", (server, reason) => {
    expect(() => resolveTarget({ state, server })).toThrow(reason);
  });

  test("a remembered port is used while nothing runs, the running stack's address otherwise", () => {
    writeSavedSettings(state, { v: 1, port: 4999, auth: "static" });
    expect(resolveTarget({ state })).toMatchObject({ server: "nats://127.0.0.1:4999", auth: "static" });
    writeStackRecord(state, {
      v: 1,
      phase: "ready",
      launcher: ownIdentity(),
      server: "nats://127.0.0.1:5001",
      port: 5001,
      auth: "static",
      space: "main",
      brokerVersion: "2.14.0",
      startedAt: "2026-01-01T00:00:00.000Z",
      children: [],
    });
    expect(resolveTarget({ state }).server).toBe("nats://127.0.0.1:5001");
  });

  test("the auth mode is the space's, where it differs from the broker's", () => {
    writeSavedSettings(state, { v: 1, port: 4999, auth: "user" });
    const file = join(trustPaths(state).provisioner("lab"), "space.json");
    writePrivate(file, JSON.stringify({ v: 1, front: "F", store: "S", auth: "static" }));
    expect(["lab", "main"].map((space) => resolveTarget({ state, space }).auth)).toEqual(["static", "user"]);
  });

  test("an external server address implies no auth mode", () => {
    writeSavedSettings(state, { v: 1, port: 4999, auth: "open" });
    expect(resolveTarget({ state, server: "other:4999" }).auth).toBeUndefined();
    expect(resolveTarget({ state, server: "nats://127.0.0.1:4999" }).auth).toBe("open");
  });
});

describe("join links", () => {
  test("W10.01: --server takes a link; its secret is kept apart from the address", () => {
    const target = resolveTarget({ state, server: "cotal://s3cret@host:5222/lab?channel=a,team.b" });
    expect(target).toMatchObject({
      server: "nats://host:5222",
      space: "lab",
      channels: ["a", "team.b"],
      secret: { kind: "token", token: "s3cret" },
    });
    expect(target.server).not.toContain("s3cret");
  });

  test("W10.01: cotals means TLS, and a missing port is 4222", () => {
    expect(resolveTarget({ state, server: "cotals://host/lab" }).server).toBe("tls://host:4222");
  });

  test.each([
    ["a link that does not parse", { server: "cotal://host" }],
    ["a link for another space than --space", { server: "cotal://host/lab", space: "main" }],
    ["an address with a secret in it", { server: "nats://user:pass@host:4222" }],
    ["an address of another scheme", { server: "http://host" }],
    ["a space name that is too long", { space: "x".repeat(33) }],
  ])("%s is a usage error, and repeats no secret", (_what, options) => {
    const error = refusal(() => resolveTarget({ state, ...options }));
    expect(error).toBeInstanceOf(UsageError);
    expect(`${error.message} ${error.next}`).not.toContain("pass");
  });
});

describe("the state directory", () => {
  test.each([
    [{ COTAL_STATE: "/a/b" }, "/a/b"],
    [{ COTAL_STATE: "", XDG_STATE_HOME: "/x" }, "/x/cotal"],
    [{ XDG_STATE_HOME: "/x" }, "/x/cotal"],
  ])("of %j is %s: an empty variable is an unset one", (env, expected) => {
    expect(defaultState(env)).toBe(expected);
  });
});

test("a feature that needs sign-in is refused only where the space is known to have none", () => {
  for (const target of [{ auth: "user" }, {}] as const) expect(() => requireUserAuth(target, "handles")).not.toThrow();
  expect(() => requireUserAuth({ auth: "open" }, "handles")).toThrow(
    "handles need the auth mode user, but this space uses open",
  );
});
