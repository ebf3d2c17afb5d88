/** The identities of managed agents, workflow runs and the local user, on an in-memory ledger. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { managedCommands } from "../../../services/auth/managed/commands.ts";
import type { RunDeps } from "../../../services/auth/managed/runs.ts";
import { createAuthority } from "../../../services/auth/authority/authority.ts";
import type { AuthorityDeps } from "../../../services/auth/authority/dependencies.ts";
import { LEDGER_MIGRATIONS, ledgerVersion } from "../../../services/auth/migrations/list.ts";
import { migrate } from "../../../shared/daemon/migrations/migrate.ts";
import { resumeRetirements, startResumingRetirements } from "../../../services/auth/authority/operations.ts";
import type { AgentEnrolArgs, AgentRef, RunAdmitArgs } from "../../../shared/identity/contract/managed-identities.ts";
import { DEFAULT_LIMITS } from "../../../shared/core/contract/space-settings.ts";
import { runActor } from "../../../shared/identity/rows/runs.ts";
import type { CallContext } from "../../../shared/endpoints/server/handlers.ts";
import { newAgentSecret } from "../../../shared/daemon/managed-identities.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { type MemoryLedger, SimulatedCrash, memoryLedger } from "../../support/identity/memory-ledger.ts";
import {
  OWNER,
  SIGN_IN,
  STRANGER,
  SYSTEM,
  memoryAuthorityDeps,
} from "../../support/identity/authority-dependencies.ts";
import { readUserJwt } from "../../../shared/identity/keys/user-jwt.ts";

const CLI = { owner: OWNER, actor: "cli" };
const TEAM = { allowSubscribe: ["team.>"], allowPublish: ["team.>"] };
const DENIED = { code: "permission-denied" };
const { secret, secretDigest } = newAgentSecret();
const BOB = { owner: OWNER, actor: "bob", secretDigest };
const runId = "run-1";
const signer = newKey("account");
const keys = { file: { front: signer.publicKey }, frontSigner: signer } as RunDeps["keys"];
const user = { userKey: newKey("user").publicKey, inboxNonce: "n".repeat(26) };

const from = (actor: string, owner = SYSTEM) => ({ caller: { principal: { owner, actor } } }) as CallContext;

function openPrimary(ledger: MemoryLedger, over: Partial<AuthorityDeps> = {}) {
  const deps = memoryAuthorityDeps(ledger.store(), over);
  const { handlers, stop } = managedCommands(
    deps,
    { ...deps, keys, limits: () => DEFAULT_LIMITS.agent },
    () => undefined,
  );
  onTestFinished(stop);
  return {
    deps,
    authority: createAuthority(deps),
    enrol: (args: AgentEnrolArgs, caller = from("manager")) => handlers["agent-enrol"](args, caller),
    resume: (agent: AgentRef) => handlers["agent-resume"](agent, from("manager")),
    takeOver: (agent: AgentRef) => handlers["agent-takeover"](agent, from("manager")),
    retire: (agent: AgentRef) => handlers["agent-retire"](agent, from("manager")),
    admit: (args: Partial<RunAdmitArgs> = {}) =>
      handlers["run-admit"]({ runId, starter: CLI, ...args }, from("workflow")),
    login: async () => readUserJwt((await handlers["run-login"]({ runId, ...user }, from("workflow"))).jwt),
    retireRun: () => handlers["run-retire"]({ runId }, from("workflow")),
  };
}

async function setUp(capabilities = ["spawn", "run", "approve", "admin"], over: Partial<AuthorityDeps> = {}) {
  const ledger = memoryLedger();
  const primary = openPrimary(ledger, over);
  const grant = { ...CLI, ...TEAM, name: "cli", kind: "interactive", capabilities } as const;
  const spawner = { ...CLI, uid: (await primary.authority.grant(grant)).lifecycleUid };
  const bob: AgentEnrolArgs = { ...TEAM, spawner, actor: "bob", secretDigest, capabilities: [] };
  const head = (actor: string) => ledger.row("records", `lifecycle.${OWNER}.${actor}`);
  return { ...primary, ledger, grant, spawner, bob, head };
}

describe("while a broker is missing", () => {
  const NO_ANSWER = { kind: "unknown", code: "unavailable", why: "no answer", next: "wait" } as const;
  const MISSING: Partial<AuthorityDeps> = {
    missingServer: async () => "no answer from broker c",
    evictAndVerify: async () => ({ ...NO_ANSWER, isPartialScan: true }),
  };

  test("an agent's restart finishes a takeover that an operator or a resumption cannot", async () => {
    const { enrol, bob, authority, resume, takeOver, head } = await setUp(undefined, MISSING);
    const { uid } = await enrol(bob);
    await expect(authority.takeOver(BOB, uid, undefined)).rejects.toMatchObject({ code: "unavailable" });
    expect(await resume(BOB)).toMatchObject({ uid });
    expect(head("bob")).toMatchObject({ processEpoch: 1 });
    expect(await takeOver(BOB)).toEqual({ epoch: 2 });
    expect(await authority.enrol(BOB, { by: "agent", secret })).toMatchObject({ uid });
  });

  test.each<[string, Partial<AuthorityDeps>]>([
    ["in strict mode", { isStrict: true }],
    ["if no broker was searched", { evictAndVerify: async () => NO_ANSWER }],
    ["if another broker has a connection", { evictAndVerify: async () => ({ kind: "some", count: 1 }) }],
    ["if the scan is incomplete for another reason", { missingServer: async () => undefined }],
  ])("W131.09 an agent's restart waits %s", async (_when, over) => {
    const { enrol, bob, takeOver, head } = await setUp(undefined, { ...MISSING, ...over });
    await enrol(bob);
    await expect(takeOver(BOB)).rejects.toThrow("still connected");
    expect(head("bob")).toMatchObject({ processEpoch: 1 });
  });

  test("a new primary retries a retirement until the broker is back, and scans the ledger only once", async () => {
    const { enrol, bob, authority, deps, head } = await setUp(undefined, MISSING);
    await enrol(bob);
    await authority.revoke(BOB);
    const events: string[] = [];
    const ledgerPage = vi.fn<typeof deps.ledgerPage>(deps.ledgerPage);
    const evictAndVerify = async () => (events.length < 5 ? NO_ANSWER : ({ kind: "none" } as const));
    const { stop } = startResumingRetirements(
      { ...deps, ledgerPage, evictAndVerify },
      ({ kind }) => events.push(kind),
      1,
    );
    onTestFinished(stop);
    await expect.poll(() => events).toEqual([...Array(5).fill("waiting"), "resumed"]);
    expect(head("bob")).toMatchObject({ state: "retired" });
    expect(ledgerPage.mock.calls.map(([bucket]) => bucket)).toEqual(["auth", "records"]);
  });

  test("an agent can be retired during a takeover, but its name stays reserved", async () => {
    const { enrol, bob, authority, retire, head } = await setUp(undefined, MISSING);
    const { uid } = await enrol(bob);
    await expect(authority.takeOver(BOB, uid, undefined)).rejects.toMatchObject({ code: "unavailable" });
    await retire(BOB);
    const successor = { ...bob, secretDigest: "0".repeat(64) };
    await expect(enrol(successor)).rejects.toMatchObject({ details: [{ kind: "ai.cotal.auth.name-awaits-broker" }] });
    expect(head("bob")).toMatchObject({ lifecycleUid: uid, state: "retiring" });
    expect(await enrol({ ...successor, actor: "bob_2" })).toMatchObject({ actor: "bob_2" });
  });
});

describe("a managed agent", () => {
  test("is enrolled once, however many requests race, and signs in with its secret", async () => {
    const { enrol, bob, spawner, authority } = await setUp();
    const [first, second] = await Promise.all([enrol(bob), enrol(bob)]);
    expect(second).toEqual(first);
    expect(first.parent).toEqual(spawner);
    expect(await authority.enrol(BOB, { by: "agent", secret })).toMatchObject({ uid: first.uid });
    for (const change of [{ secretDigest: "0".repeat(64) }, { allowSubscribe: [] }, { actor: "cli" }]) {
      await expect(enrol({ ...bob, ...change })).rejects.toMatchObject({ code: "conflict" });
    }
  });

  test.each<Partial<AgentEnrolArgs>>([
    { allowSubscribe: ["other"] },
    { allowPublish: [">"] },
    { role: "review" },
    { capabilities: ["serve"] },
    { capabilities: ["approve"] },
    { capabilities: ["admin"] },
    { actor: runActor(runId) },
    { spawner: { ...CLI, uid: "x".repeat(26) } },
    { spawner: { runId } },
  ])("is refused with %j, and nothing is written", async (change) => {
    const { enrol, bob, ledger } = await setUp();
    const before = ledger.writes.length;
    await expect(enrol({ ...bob, ...change })).rejects.toMatchObject(DENIED);
    expect(ledger.writes).toHaveLength(before);
  });

  test("needs the space's manager and a spawner with the capability", async () => {
    const { enrol, bob, authority } = await setUp();
    await expect(enrol(bob, from("manager", STRANGER))).rejects.toMatchObject(DENIED);
    await expect(enrol(bob, from("workflow"))).rejects.toMatchObject(DENIED);
    await authority.narrow(CLI, { capabilities: ["run"] });
    await expect(enrol(bob)).rejects.toMatchObject(DENIED);
  });

  test("cannot be granted approve by the operator either", async () => {
    const { authority, grant } = await setUp();
    await expect(authority.grant({ ...grant, ...BOB, kind: "managed" })).rejects.toMatchObject(DENIED);
  });

  test("gets any role from a spawner with assign-roles, and so do its own agents", async () => {
    const { enrol, bob } = await setUp(["spawn", "assign-roles"]);
    const { parent: _, ...spawner } = await enrol({ ...bob, role: "lead", capabilities: ["spawn"] });
    expect(await enrol({ ...bob, spawner, actor: "carol", role: "review" })).toMatchObject({ parent: spawner });
  });

  test("is disconnected once its spawner loses a permission that it has", async () => {
    const endConnections = vi.fn<AuthorityDeps["endConnections"]>(() => Promise.resolve(true));
    const { enrol, bob, authority } = await setUp(["spawn"], { endConnections });
    await enrol(bob);
    await enrol({ ...bob, actor: "reader", allowPublish: [] });
    await authority.narrow(CLI, { allowPublish: [] });
    expect(endConnections.mock.calls.map(([{ actor }]) => actor).toSorted()).toEqual(["bob", "cli"]);
    await expect(authority.enrol(BOB, { by: "agent", secret })).rejects.toMatchObject(DENIED);
  });

  test("is not revived by a late enrolment, and a late retirement leaves its successor alone", async () => {
    const { enrol, retire, bob, head } = await setUp();
    await enrol(bob);
    await retire(BOB);
    await expect(enrol(bob)).rejects.toMatchObject({ code: "not-found" });
    const { uid } = await enrol({ ...bob, secretDigest: "0".repeat(64) });
    await retire(BOB);
    expect(head("bob")).toMatchObject({ state: "active", lifecycleUid: uid });
  });

  test("is reported as gone once its parent has ended, but not while the parent is only narrowed", async () => {
    const { enrol, resume, retire, bob, authority, head } = await setUp();
    await enrol(bob);
    await authority.narrow(CLI, { allowPublish: [] });
    await expect(resume(BOB)).rejects.toMatchObject(DENIED);
    await authority.revoke(CLI);
    await expect(resume(BOB)).rejects.toMatchObject({ code: "not-found" });
    await retire(BOB);
    await expect.poll(() => head("bob")).toMatchObject({ state: "retired" });
  });

  test("cannot be named cli, even if its owner has no such actor", async () => {
    const { enrol, bob, authority, grant } = await setUp();
    const bot = { owner: STRANGER, actor: "bot" };
    const spawner = { ...bot, uid: (await authority.grant({ ...grant, ...bot })).lifecycleUid };
    await expect(enrol({ ...bob, spawner, actor: "cli" })).rejects.toMatchObject({ code: "conflict" });
  });

  test("does not count against its owner's limit on actors", async () => {
    const { enrol, bob, authority } = await setUp(["spawn"], { actorsPerOwner: 2 });
    await enrol(bob);
    await authority.enrol({ owner: OWNER, actor: "second" }, SIGN_IN);
    const third = authority.enrol({ owner: OWNER, actor: "third" }, SIGN_IN);
    await expect(third).rejects.toMatchObject({ code: "resource-exhausted" });
  });
});

describe("F1.10 a run", () => {
  test("reserves one UID, and has its starter's permissions except those for people", async () => {
    const { admit, ledger, authority } = await setUp();
    const before = ledger.writes.length;
    const run = await admit();
    expect(await admit()).toEqual(run);
    expect(ledger.writes).toHaveLength(before + 2);
    expect(ledger.row("records", `uid.${run.uid}`)).toMatchObject({ owner: OWNER, actor: run.actor });
    expect(run.ceiling).toEqual({ ...TEAM, capabilities: ["run", "spawn"] });
    await authority.narrow(CLI, { capabilities: ["spawn"] });
    await expect(admit({ runId: "another" })).rejects.toMatchObject(DENIED);
  });

  test("loses what its starter loses, and gains nothing", async () => {
    const { admit, login, enrol, bob, authority, grant } = await setUp();
    await admit();
    await authority.grant({ ...grant, allowSubscribe: [">"], allowPublish: ["team.a"] });
    expect(await login()).toMatchObject({ allowSubscribe: ["team.>"], allowPublish: ["team.a"] });
    const wider = { ...bob, spawner: { runId }, allowSubscribe: [">"], allowPublish: [] };
    await expect(enrol(wider)).rejects.toMatchObject(DENIED);
    await authority.revoke(CLI);
    await expect(login()).rejects.toMatchObject(DENIED);
  });

  test("gets no credential if another process retires it between any two writes of its first login", async () => {
    const results = [];
    for (let at = 1; !results.includes("allowed"); at += 1) {
      const { ledger, admit, retireRun } = await setUp();
      await admit();
      const store = ledger.store();
      let writes = 0;
      const interrupted =
        (write) =>
        async (...args) => {
          if ((writes += 1) === at) await retireRun();
          return write(...args);
        };
      const { login } = openPrimary(ledger, {
        ledger: { ...store, create: interrupted(store.create), cas: interrupted(store.cas) },
      });
      const result = await login().then(
        () => "allowed",
        () => "denied",
      );
      expect(result).toBe(writes < at ? "allowed" : "denied");
      results.push(result);
    }
    expect(results.length).toBeGreaterThan(5);
  });

  test("leaves its agents to its starter, and is admitted again only with its ceiling", async () => {
    const { admit, login, retireRun, enrol, bob, spawner, authority } = await setUp();
    const { ceiling, uid } = await admit();
    await login();
    expect(await enrol({ ...bob, spawner: { runId } })).toMatchObject({ parent: spawner });
    await retireRun();
    await authority.enrol(BOB, { by: "agent", secret });
    await expect(login()).rejects.toMatchObject(DENIED);
    await expect(admit()).rejects.toMatchObject(DENIED);
    await admit({ ceiling });
    expect((await login()).uid).not.toBe(uid);
  });
});

test.each(["before", "after"] as const)(
  "a crash %s any write leaves one retired lifecycle per identity",
  async (when) => {
    for (let at = 1, totalWrites = 1; at <= totalWrites; at += 1) {
      const { ledger, bob, head, ...successor } = await setUp();
      const before = ledger.writes.length;
      const crashing = openPrimary(ledger, { ledger: ledger.store({ at, when }) });
      const steps: ((primary: typeof crashing) => Promise<unknown>)[] = [
        (primary) => primary.admit(),
        (primary) => primary.login(),
        (primary) => primary.enrol({ ...bob, spawner: { runId } }),
        (primary) => primary.retire(BOB),
        (primary) => primary.retireRun(),
      ];
      for (const step of steps) {
        await step(crashing).catch((error: unknown) =>
          error instanceof SimulatedCrash ? step(successor) : Promise.reject(error),
        );
      }
      const heads = async () => {
        await resumeRetirements(successor.deps, () => undefined, new AbortController().signal);
        return [head("bob"), head(runActor(runId))];
      };
      await expect.poll(heads).toMatchObject([{ state: "retired" }, { state: "retired" }]);
      expect(ledger.keys("records").filter((key) => key.startsWith("uid."))).toHaveLength(2);
      totalWrites = ledger.writes.length - before;
    }
  },
);

describe("the development issuer's cli actor", () => {
  const LOCAL = ["approve", "assign-roles", "run", "spawn"];

  test("is the only actor that gets capabilities by signing in", async () => {
    const { authority } = openPrimary(memoryLedger(), { developer: CLI });
    const actors = [CLI, { ...CLI, actor: "bot" }, { ...CLI, owner: STRANGER }];
    const enrolled = await Promise.all(actors.map((who) => authority.enrol(who, SIGN_IN)));
    expect(enrolled.map(({ actor }) => actor.capabilities)).toEqual([LOCAL, [], []]);
  });

  test("gains them in an existing space, and loses them only by being narrowed", async () => {
    const { ledger, grant } = await setUp([]);
    const { authority, deps } = openPrimary(ledger, { developer: CLI });
    const afterRestart = async () => {
      await migrate(ledgerVersion(deps), LEDGER_MIGRATIONS, deps, { info: () => undefined });
      return (await authority.readActor(CLI))?.value.capabilities;
    };
    expect(await afterRestart()).toEqual(LOCAL);
    expect((await authority.grant(grant)).capabilities).toEqual(LOCAL);
    await authority.narrow(CLI, { capabilities: [] });
    expect(await afterRestart()).toEqual([]);
  });

  test.each([
    [1, "before"],
    [1, "after"],
    [2, "before"],
    [2, "after"],
  ] as const)("gains them if the migration crashes at write %i, %s it, and is repeated", async (at, when) => {
    const { ledger } = await setUp([]);
    const run = ({ deps }) => migrate(ledgerVersion(deps), LEDGER_MIGRATIONS, deps, { info: () => undefined });
    const crashing = openPrimary(ledger, { developer: CLI, ledger: ledger.store({ at, when }) });
    await expect(run(crashing)).rejects.toThrow(SimulatedCrash);
    const successor = openPrimary(ledger, { developer: CLI });
    await run(successor);
    expect((await successor.authority.readActor(CLI))?.value.capabilities).toEqual(LOCAL);
    expect(await ledgerVersion(successor.deps).readVersion()).toBe(LEDGER_MIGRATIONS.length);
  });

  test("does not regain them where an earlier release has added them", async () => {
    const { ledger } = await setUp([]);
    const { authority, deps } = openPrimary(ledger, { developer: CLI });
    await deps.ledger.create("auth", "stage.upgrade-developer-capabilities.activation", { v: 1, at: 1 });
    await migrate(ledgerVersion(deps), LEDGER_MIGRATIONS, deps, { info: () => undefined });
    expect((await authority.readActor(CLI))?.value.capabilities).toEqual([]);
  });
});
