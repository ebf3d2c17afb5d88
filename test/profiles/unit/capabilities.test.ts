/** Expected permission rows for capabilities and serve credentials, and the size of the largest credentials. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { EXAMPLE_HOLDERS } from "../../../scripts/generate/example-holders.ts";
import { type AgentScope, NO_COMMANDS } from "../../../shared/profiles/client-profiles.ts";
import { MAX_GRANT_BYTES, checkGrantSize } from "../../../shared/profiles/size-limits.ts";
import { PROFILES, profileRows } from "../../../shared/profiles/matrix.ts";
import { permissionsOf } from "../../../shared/profiles/permissions.ts";
import { Account } from "../../../shared/core/contract/permission-row.ts";
import { AuthzMode } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { mintUser } from "../../../shared/profiles/jwt.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { failure, refusal } from "../../support/refusal.ts";
import {
  WORST_COMMANDS,
  mintWorstAgent,
  mintWorstService,
  worstAgent,
  worstService,
} from "../../support/identity/worst-credentials.ts";
import { CAPABILITY_WORDS } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { readUserJwt, MAX_JWT_BYTES } from "../../../shared/identity/keys/user-jwt.ts";
import type { GrantedCommand } from "../../../shared/endpoints/permissions.ts";

const { commands: _, serves: __, ...ALICE } = EXAMPLE_HOLDERS.agent;
const { principal, uid } = ALICE.holder;
const me = `${principal.owner}.${principal.actor}.${uid}`;
const ECHO = "com.example.echo";

/** The rows that these add to an agent, as text. `extras` selects those for calls to one instance. */
function added(commands: readonly GrantedCommand[], serves = false, extras = false): string[] {
  const before = new Set(profileRows("agent", { ...ALICE, ...NO_COMMANDS }).map(({ subject }) => subject));
  return profileRows("agent", { ...ALICE, commands, serves })
    .filter(({ subject, isExtra = false }) => !before.has(subject) && isExtra === extras)
    .map(({ account, op, subject }) => `${account} ${op} ${subject.replace(me, "<me>")}`);
}

const say = { endpoint: ECHO, command: "say", scatter: false };
const one = `front pub cotal.main.ep.one.com_example_echo`;

describe("PD.06 W132.08 W10.05 a granted command", () => {
  test("untargeted: allows the class rail, plus scatter with @all, with only the nonce as a wildcard", () => {
    expect(added([say])).toEqual([`${one}.say.<me>.*`]);
    expect(added([{ ...say, scatter: true }])).toEqual([
      `${one}.say.<me>.*`,
      "front pub cotal.main.ep.all.com_example_echo.say.<me>.*",
    ]);
  });

  test("targeted: allows only the self and owner modes, without untargeted or scatter calls", () => {
    expect(added([{ ...say, modes: ["self"], scatter: true }])).toEqual([`${one}.say.self.<me>.*`]);
    expect(added([{ ...say, modes: ["owner", "self"] }])).toEqual([
      `${one}.say.self.<me>.*`,
      `${one}.say.owner.${principal.owner}.<me>.*`,
    ]);
  });

  test.each(["child", "ledger"] as const)(
    "mode %s is granted for the holder's own owner, and no other mode",
    (mode) => {
      expect(added([{ ...say, modes: [mode], scatter: true }])).toEqual([
        `${one}.say.${mode}.${principal.owner}.<me>.*`,
      ]);
    },
  );

  test.each(["any", "handle", "exact"] as const)("no capability grants mode %s", (mode) => {
    expect(added([{ ...say, modes: [mode], scatter: true }])).toEqual([]);
    expect(added([{ ...say, modes: [mode, "self"] }])).toEqual([`${one}.say.self.<me>.*`]);
  });

  test("W135.01 a command may be sent to one instance, in the same modes", () => {
    const inst = "front pub cotal.main.ep.inst.com_example_echo.*";
    const stop = { ...say, command: "stop", modes: Object.values(AuthzMode) };
    expect(added([say, stop], false, true)).toEqual(
      [
        "say",
        "describe",
        "stop.self",
        ...["owner", "child", "ledger"].map((mode) => `stop.${mode}.${principal.owner}`),
      ].map((command) => `${inst}.${command}.<me>.*`),
    );
    expect(added([{ ...say, modes: ["any"] }], false, true)).toEqual([]);
  });

  test("serve allows only registration and caller lookup at the provisioner, and offering a session", () => {
    expect(added([], true).toSorted()).toEqual([
      "front pub cotal.main.ep.one.auth.session-offer.<me>.*",
      ...["caller-view", "checkpoint", "handle-check", "record", "register", "trait-check"].map(
        (command) => `front pub cotal.main.ep.one.provisioner.${command}.<me>.*`,
      ),
    ]);
  });

  test.each(["provisioner", "auth", "*", "com.*", "com_example_echo"])("no row for the endpoint %s", (endpoint) => {
    expect(refusal(() => added([{ ...say, endpoint }])).code).toBe("bad-request");
  });

  test.each(["describe", "cancel", "lease", "commit", "resume", "*", "a.b", ""])(
    "no row for the command %j",
    (command) => {
      expect(refusal(() => added([{ ...say, command, scatter: true }])).code).toBe("bad-request");
    },
  );

  test("no head yields another wildcard, another owner or the modes any, handle and exact", async () => {
    const commands = fc.array(
      fc.record(
        {
          endpoint: fc.constantFrom(ECHO, "org.x"),
          command: fc.constantFrom("say", "stop"),
          modes: fc.subarray(Object.values(AuthzMode), { minLength: 1 }),
          scatter: fc.boolean(),
        },
        { requiredKeys: ["endpoint", "command", "scatter"] },
      ),
      { maxLength: 6 },
    );
    const valid = new RegExp(
      `^front pub cotal\\.main\\.ep\\.(one|all)\\.(com_example_echo|org_x)\\.(say|stop)\\.(self\\.|(owner|child|ledger)\\.${principal.owner}\\.)?<me>\\.\\*$`,
    );
    await fc.assert(
      fc.property(commands, (list) => {
        const rows = added(list);
        expect(rows.filter((row) => !valid.test(row))).toEqual([]);
        const scattered = rows.filter((row) => row.includes(".ep.all."));
        expect(scattered.length > 0).toBe(list.some(({ modes, scatter }) => modes === undefined && scatter));
      }),
    );
  });
});

describe("PD.06 W132.07 a serve credential", () => {
  const scope = EXAMPLE_HOLDERS.service;
  const e = "com_example_echo";
  const iid = scope.instanceId;

  test("allows only its registered commands, replies and its own incarnation's data subjects", () => {
    const served = ["say", "stop", "describe"].flatMap((command) =>
      ["ep", "ep.v1"].flatMap((rail) => [
        `sub cotal.main.${rail}.one.${e}.${command}.> ${e}`,
        `sub cotal.main.${rail}.all.${e}.${command}.>`,
        `sub cotal.main.${rail}.inst.${e}.${iid}.${command}.>`,
      ]),
    );
    const rows = profileRows("service", scope).map((row) => {
      const queue = row.op === "sub" && row.queue !== undefined ? ` ${row.queue}` : "";
      return `${row.op} ${row.subject}${queue}`;
    });
    expect(rows.toSorted()).toEqual(
      [
        `sub _INBOX_${iid}_${scope.inboxNonce}.>`,
        ...served,
        `pub cotal.main.ep.reply.${e}.${iid}.1.*.*.*.*`,
        `pub cotal.main.ep.v1.reply.${e}.${iid}.1.*.*.*.*.*`,
        `pub cotal.main.epx.${e}.${iid}.1.>`,
        `sub cotal.main.epx.${e}.${iid}.1.>`,
        `pub $JS.API.CONSUMER.MSG.NEXT.EPF_main.eff_${e}`,
        `pub $JS.ACK.EPF_main.eff_${e}.>`,
        `pub cotal.main.epe.${e}.${iid}.1.>`,
        `pub cotal.main.ept.${e}.${iid}.1.*.schedule`,
        `pub cotal.main.epr.${e}.${iid}.1.>`,
        `pub cotal.main.heartbeat.${e}.${iid}`,
      ].toSorted(),
    );
    expect(PROFILES.service).toMatchObject({ trusted: false, lifeSeconds: 600, accounts: ["front"] });
  });

  test("with too many commands to list, is still limited to its endpoint, queue group and instance", () => {
    const commands = Array.from({ length: 192 }, (_, at) => `command-${at}`);
    const { sub } = permissionsOf(profileRows("service", { ...scope, commands }), Account.Front);
    expect(sub.allow.filter((entry) => entry.startsWith("cotal.main.ep."))).toEqual(
      ["ep", "ep.v1"].flatMap((rail) => [
        `cotal.main.${rail}.one.${e}.*.> ${e}`,
        `cotal.main.${rail}.all.${e}.*.>`,
        `cotal.main.${rail}.inst.${e}.${iid}.*.>`,
      ]),
    );
  });

  test("a command that is named twice is served once", () => {
    const twice = profileRows("service", { ...scope, commands: ["say", "say", "stop"] });
    expect(twice).toEqual(profileRows("service", scope));
  });

  test.each([
    { endpoint: "auth" },
    { endpoint: "*" },
    { endpoint: "com.*" },
    { commands: ["describe"] },
    { commands: [">"] },
  ])("%j mints nothing", (over) => {
    expect(refusal(() => profileRows("service", { ...scope, ...over })).code).toBe("bad-request");
  });
});

describe("PD.12 the largest credentials", () => {
  const signer = newKey("account");
  const issuer = { account: Account.Front, accountKey: signer.publicKey, signer, userKey: newKey("user").publicKey };
  const mint = (scope: AgentScope) =>
    mintUser({ ...issuer, profile: "agent", scope, expires: 2_000_000_000, limits: { subs: 1, payload: 1 } });

  test("an agent with its lists and 3 endpoints of 12 commands in two modes fits reproducibly", async () => {
    expect(new Set(WORST_COMMANDS.map(({ endpoint }) => endpoint)).size).toBe(3);
    expect(WORST_COMMANDS).toHaveLength(36);
    const [first, second] = await Promise.all([mintWorstAgent(), mintWorstAgent()]);
    expect(second.jwt).toBe(first.jwt);
    expect(first.permissions.pub.allow.filter((entry) => /\.(self|owner)\./.test(entry))).toHaveLength(2 * 72);
    expect(first.jwt.length).toBeLessThanOrEqual(MAX_JWT_BYTES);
  });

  test("an instance that serves 12 commands fits reproducibly", async () => {
    expect(worstService.commands).toHaveLength(12);
    const [first, second] = await Promise.all([mintWorstService(), mintWorstService()]);
    expect(second.jwt).toBe(first.jwt);
    expect(first.jwt.length).toBeLessThanOrEqual(MAX_JWT_BYTES);
  });

  test("a grant is limited to exactly 16 KiB of subjects, whatever the built-in permissions take", () => {
    const reading = (bytes: number) => ({
      ...worstAgent,
      commands: [],
      capabilities: CAPABILITY_WORDS,
      allowPublish: [],
      allowSubscribe: [4096, 4096, 4096, bytes - 3 * 4096].map((size, at) =>
        String(at).repeat(size - "cotal.main.chat.*.*.".length),
      ),
    });
    expect(() => checkGrantSize(reading(16_384))).not.toThrow();
    expect(refusal(() => checkGrantSize(reading(16_385))).code).toBe("resource-exhausted");
  });

  test("the built-in permissions of the longest names leave room for the largest grant", async () => {
    const holder = { principal: { ...principal, actor: "a".repeat(64) }, uid: "u".repeat(32) };
    const names = { space: "s".repeat(32), holder, role: "r".repeat(64) };
    const scope = { ...worstAgent, ...names, commands: [], capabilities: CAPABILITY_WORDS };
    const { jwt } = await mint(scope);
    const recent = profileRows("agent", scope).filter(({ isRecent }) => isRecent);
    const droppable = (recent.map(({ subject }) => subject).join("").length * 4) / 3;
    // JSON quoting and base64 add about half.
    expect(jwt.length - droppable + MAX_GRANT_BYTES * 1.5).toBeLessThan(MAX_JWT_BYTES);
  });

  test("the largest grant of commands still fits, without the rows for single instances", async () => {
    const holder = { principal: { ...principal, actor: "a".repeat(64) }, uid: "u".repeat(32) };
    const commands = Array.from({ length: 80 }, (_, at) => ({ ...say, command: `say-${at}` }));
    const { permissions } = await mint({
      ...worstAgent,
      space: "s".repeat(32),
      holder,
      commands,
      capabilities: CAPABILITY_WORDS,
    });
    expect(permissions.pub.allow.filter((entry) => entry.includes(".say-"))).toHaveLength(80);
  });

  test("a growing credential loses its recent rows before its released ones", async () => {
    const holder = { principal: { ...principal, actor: "a".repeat(64) }, uid: "u".repeat(32) };
    const commands = Array.from({ length: 40 }, (_, at) => ({ ...say, command: `say-${at}` }));
    const scope = { ...worstAgent, space: "s".repeat(32), holder, commands, capabilities: CAPABILITY_WORDS };
    const stages = new Set<string>();
    for (let count = 0; count < 32; count += 1) {
      const allowSubscribe = Array.from({ length: count }, (_, at) => String(at).padEnd(200, "c"));
      const allowed = (await mint({ ...scope, allowSubscribe })).permissions.pub.allow.join(" ");
      stages.add(`files ${allowed.includes(".file-read.")}, instances ${allowed.includes(".*.say-0.")}`);
    }
    expect([...stages]).toEqual([
      "files true, instances true",
      "files false, instances true",
      "files false, instances false",
    ]);
  });

  test("too many commands are rejected, naming an entry and a remedy", async () => {
    const more = Array.from({ length: 100 }, (_, at) => ({ ...say, endpoint: "acme.ops", command: `one-more-${at}` }));
    const error = await failure(mint({ ...worstAgent, commands: [...WORST_COMMANDS, ...more] }));
    expect(error).toMatchObject({ code: "resource-exhausted", outcome: "not-executed" });
    expect(error.message).toContain("acme.ops one-more");
    expect(error.next).toContain("fewer capabilities");
  });

  test("records its mint inputs for renewal and needs no extra deny", async () => {
    const { jwt, permissions } = await mintWorstAgent();
    expect(readUserJwt(jwt)).toMatchObject({
      capabilities: ["a.dev@all", "a.lab@all", "a.ops@all"],
      allowSubscribe: ["general", "team.>"],
      allowPublish: ["general", "team.>"],
      role: "builder",
    });
    expect(permissionsOf(profileRows("agent", worstAgent), Account.Front)).toEqual(permissions);
    expect(permissions.pub.deny).toEqual([]);
  });
});
