/** Remote managers in this process, in a space whose own manager runs nothing. The tests run in order. */
import { existsSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { exchangeAt } from "../../shared/local/sign-in/sign-in.ts";
import { operatorCredentials, withClient } from "../../cli/core/connection/operator.ts";
import { resolveTarget } from "../../cli/core/connection/target.ts";
import {
  consumeBootstrapFile,
  registerAsEnvironment,
  registerAsPerson,
  registerAsPlatform,
} from "../../cli/agents/manager/registration.ts";
import { launcherPaths } from "../../shared/local/state-folder.ts";
import { claimInstance } from "../../services/manager/instance.ts";
import { OPERATION_TABLE } from "../../services/manager/application.ts";
import { operationsWithoutExecution } from "../../services/manager/no-execution.ts";
import { relayOn } from "../../services/manager/remote/hosting.ts";
import { Link } from "../../services/manager/remote/link.ts";
import type { Register } from "../../shared/agents/manager-process.ts";
import { type RemoteOptions, runRemoteManager, servePeers } from "../../services/manager/remote/manager.ts";
import type { Relay } from "../../services/manager/relay/api.ts";
import { type AgentInfo, type Agents, agentsOf, attach } from "../../exports/source/agents.ts";
import { agentExchange } from "../../shared/identity/client/agent-exchange.ts";
import type { UserCredentials } from "../../shared/identity/client/identity.ts";
import { approvalsOf } from "../../shared/checkpoints/client/approvals.ts";
import { addBuiltinEndpoint } from "../../shared/endpoints/client/builtin-digests.ts";
import { runsOf } from "../../shared/workflows/client/index.ts";
import { createLog } from "../../shared/daemon/process/log.ts";
import { notExecuted } from "../../shared/core/contract/errors.ts";
import type { SpawnGoal } from "../../shared/agents/rows.ts";
import { AUTHORITY_CLUSTER } from "../../shared/identity/contract/authorities.ts";
import { REMOTE_CLUSTER } from "../../shared/agents/contract/remote.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { endpointOwner } from "../../shared/endpoints/server/records.ts";
import { RegistrationSpec } from "../../shared/endpoints/rows/instances.ts";
import { EndpointGateRow } from "../../shared/identity/rows/endpoints.ts";
import { InstanceLoginRow } from "../../shared/identity/rows/logins.ts";
import { newAgentSecret } from "../../shared/daemon/managed-identities.ts";
import { expectViewsSeparated, openManagerView, postAs } from "../conformance/support/manager-view.ts";
import { bearerLogin, stockClient } from "../conformance/support/stock-client.ts";
import { matching } from "../support/programs/cli.ts";
import { type ManagedSpace, credentialsOf, startManagedSpace } from "../support/spaces/managed-space.ts";
import {
  CAPABILITIES,
  type Laptop,
  POLL,
  createWorkspace,
  expectOutageSurvived,
  expectRevocationDisconnects,
  expectWorkflowTurn,
} from "./support/remote-manager.ts";
import { createRepository, git } from "../support/changes/repository.ts";
import { startLink } from "../support/broker/tcp-link.ts";

const DENIED = { code: "permission-denied" };
const NOT_FOUND = { code: "not-found" };
const NO_PERMISSIONS = { allowSubscribe: [], allowPublish: [], capabilities: [] };

const cleanup = new AsyncDisposableStack();
let space: ManagedSpace;
let laptop: Laptop;
let agents: Agents;
let resident: AgentInfo;
let isSignedOut = false;

const target = () => resolveTarget({ state: space.state });
/** Without the access secret, which a remote user does not have. */
const exchange = () => ({ url: exchangeAt(target(), undefined).url });

const person = (subject: string) => credentialsOf(space.state, subject, "cli") as UserCredentials;

function asPerson(subject: string, name: string): Register {
  return registerAsPerson(person(subject), exchange, { name, installation: name.padEnd(26, "0") });
}

function hostingIn(name: string) {
  const directory = join(space.root, name);
  return { ...createWorkspace(directory), data: join(directory, "data"), capacity: 4, exchange: exchange().url };
}

async function startRemote(options: Pick<RemoteOptions, "register"> & Partial<RemoteOptions>) {
  const [stopping, ready] = [new AbortController(), Promise.withResolvers<string>()];
  let isDegraded = false;
  const running = runRemoteManager({
    space: "main",
    server: space.url,
    log: createLog({ service: "manager", level: "silent" }),
    signal: stopping.signal,
    onReady: ready.resolve,
    onProblem: (problem) => void (isDegraded = problem !== undefined),
    ...options,
  });
  const stopped = running.catch(ready.reject);
  cleanup.defer(() => (stopping.abort(), stopped));
  return { instanceId: await ready.promise, isDegraded: () => isDegraded, running };
}

beforeAll(async () => {
  addBuiltinEndpoint("auth", AUTHORITY_CLUSTER);
  addBuiltinEndpoint("manager", REMOTE_CLUSTER);
  space = await startManagedSpace({ COTAL_MANAGER_EXECUTION: "forward" }, undefined, ["workflow"]);
  cleanup.defer(space.stop);
  const session = await space.openStranger("ana", CAPABILITIES);
  const link = await startLink(space.port, (close) => cleanup.defer(close));
  const register: Register = (step) =>
    isSignedOut
      ? Promise.reject(notExecuted("unauthenticated", "your sign-in expired"))
      : asPerson("ana", "laptop")(step);
  const manager = await startRemote({ register, server: link.url, hosting: hostingIn("laptop"), renewMs: 3000 });
  laptop = {
    ...manager,
    session,
    connections: link.connections,
    setLink: async (state) => link.block(state === "down"),
  };
  agents = agentsOf(session);
  resident = await agents.spawn({ persona: "coder", name: "resident", on: "laptop" });
});

afterAll(() => cleanup.disposeAsync());

test("W9.21 W9.23 W9.24 W9.25 a manager that runs no agents starts nothing and resolves no path", async () => {
  expect(await space.agents.managers()).toMatchObject({
    managers: [{ execution: "none", capacity: 0 }],
    unreachable: [],
  });
  expect((await space.agents.personas()).personas).toEqual([]);
  const refusal = { code: "failed-precondition", message: "this manager runs no agents" };
  await expect(space.agents.spawn({ persona: "helper" })).rejects.toMatchObject(refusal);
  for (const cwd of [".", "missing"])
    await expect(space.session.call("manager", "resolve-cwd", { cwd })).rejects.toMatchObject(refusal);
  expect(readdirSync(launcherPaths(space.state).managed("main"))).not.toContain("agents");
  // With execution forward, it still forwards requests and stores personas.
  await expect(space.agents.spawn({ persona: "helper", on: "missing" })).rejects.toMatchObject(NOT_FOUND);
  for (const text of ["---\nagent: scripted\n---\nHello", null])
    expect((await space.session.call("manager", "persona-set", { name: "new", text })).data.changed).toBe(true);
});

test("W9.12 W10.11 W10.15 a stock client finds its owner's manager, and spawns there through the view", async () => {
  const { instanceId } = laptop;
  expect(await postAs(person("ana"), "/manager-instances")).toMatchObject({ managers: [{ instanceId, ready: true }] });
  const view = await openManagerView(space.url, person("ana"));
  expect(view.instance).toBe(instanceId);
  const { clusters, commands } = await view.describe();
  const manifest = await view.readContract(clusters[0].digest);
  expect(await view.readContract(manifest.root)).toMatchObject({ urn: clusters[0].urn });
  const { inputDigest } = commands.find(({ name }) => name === "spawn");
  expect((await view.readContract((await view.readContract(inputDigest)).root)).properties).toHaveProperty("persona");
  expect(await view.call("status")).toMatchObject({ data: { managers: [{ instanceId }] } });
  expect(await view.call("models")).toMatchObject({ data: { models: expect.any(Array) } });
  expect((await view.call("resolve-cwd", { cwd: "." })).data.cwd).toMatch(/laptop$/);
  expect(await view.call("resolve-cwd", { cwd: ".." })).toMatchObject({ ok: false });

  const result = await view.spawn({ persona: "coder" }, "once");
  expect(result).toMatchObject({ state: "succeeded", data: { manager: instanceId, spawnedBy: view.id } });
  expect(await view.spawn({ persona: "coder" }, "once")).toEqual(result);
  expect((await view.call("ps")).data.agents).toMatchObject([{ name: "resident" }, { name: result.data.name }]);
  await agents.despawn(result.data.name);
  for (const args of [{ persona: 7 }, "coder"])
    expect(await view.spawn(args)).toMatchObject({ error: { code: "bad-request", outcome: "not-executed" } });
});

test("W9.26 every persona path gets the same refusal, wherever the spawn is submitted", async () => {
  const message = "delegated execution cannot use a manager-host persona config path; select a named persona";
  const refusal = { code: "failed-precondition", message };
  const [{ instanceId }] = (await space.agents.managers()).managers;
  const view = await openManagerView(space.url, person("ana"), instanceId);
  const stock = await stockClient(space.url, bearerLogin(await postAs(person("ana"), "/exchange", { actor: "cli" })));
  onTestFinished(() => stock.nc.close());
  for (const [index, config] of [import.meta.filename, space.root, "../missing.md", "", 7].entries()) {
    const [args, id] = [{ persona: "coder", config }, `path${index}`];
    await expect(agents.spawn(args)).rejects.toMatchObject(refusal);
    expect(await view.spawn(args)).toMatchObject({ error: refusal });
    expect(await stock.call("manager", "resolve-agent", { name: "coder", config })).toMatchObject({ error: refusal });
    await stock.submit("manager", "spawn", args, { id, goalId: id });
    const last_by_subj = `cotal.main.epf.manager.dec.${stock.caller}.${id}`;
    await expect
      .poll(async () => (await stock.jsm.streams.getMessage("EPF_main", { last_by_subj }))?.json())
      .toMatchObject({ decision: "rejected", error: { code: refusal.code, detail: message } });
  }
});

async function bucket(name: "auth" | "records") {
  const store = await space.store();
  return bucketOf({ store, names: spaceNames("main"), writer: createWriter({ nc: store }) }, name);
}

test("W136R.02 activation publishes a service record and its contract, which gives no right to the endpoint", async () => {
  const [{ instanceId }, records] = [laptop, await bucket("records")];
  const spec = await records.read(`svc.manager.${instanceId}.spec`, RegistrationSpec);
  const listed = (await laptop.session.endpoints.endpoints()).filter(({ endpoint }) => endpoint === "manager");
  const [own] = listed;
  expect(listed).toHaveLength(1);
  expect(spec?.value).toMatchObject({ owner: laptop.session.me.principal.owner, clusterDigests: own?.clusterDigests });
  const gate = await (await bucket("auth")).read(`epgate.manager.${instanceId}`, EndpointGateRow);
  expect(gate?.value).toMatchObject({ state: "open", registrationRevision: spec?.revision });
  const digests = spec?.value.clusterDigests ?? [];
  expect((await laptop.session.call("delivery", "artifacts", { digests })).data).toMatchObject({
    artifacts: digests.map((digest) => ({ digest })),
  });
  // An upgrade rewrites the record of the space's manager, which then follows the remote one.
  await records.update(`svc.manager.${own?.instanceId}.spec`, (row) => ({ ...RegistrationSpec.parse(row) }));
  expect(await endpointOwner({ store: await space.store(), space: "main" }, "manager")).toBe(own?.owner);
});

test("W9.12 W9.23 W9.24 a view of a manager that runs nothing never reaches another manager", async () => {
  const [{ instanceId }] = (await space.agents.managers()).managers;
  const view = await openManagerView(space.url, person("ana"), instanceId);
  const refused = { error: { code: "failed-precondition", message: matching(/this manager runs no agents/) } };
  expect(await view.spawn({ persona: "coder" })).toMatchObject(refused);
  expect(await view.call("models")).toMatchObject(refused);
  for (const on of ["laptop", laptop.instanceId])
    expect(await view.spawn({ persona: "coder", on })).toMatchObject({ error: DENIED });
  expect(await view.call("status")).toMatchObject({ data: { managers: [{ instanceId, execution: "none" }] } });
  expect((await view.call("ps")).data.agents).toEqual([]);
  expect(await view.call("ps", { allOwners: true })).toMatchObject({ error: DENIED });
});

test("a workflow runs a command and lands its change on its owner's remote manager", async () => {
  const workspace = join(space.root, "laptop");
  createRepository(workspace, { "cotal.yaml": "commands:\n  touch: [touch]\n" });
  const runs = runsOf(laptop.session);
  const { runId } = await runs.start({
    source: `await cotal.exec("touch", { name: "touch", worktree: "fix", args: ["new.txt"] });
      cotal.output(await cotal.land(await cotal.diff("fix", { name: "change" }), { name: "land" }));`,
  });
  const { output } = await runs.result(runId);
  expect(output).toEqual({ landed: true, commit: git(workspace, "rev-parse", "main") });
  expect(existsSync(join(workspace, "new.txt"))).toBe(true);
  const byAnotherOwner = space.agents.exec({ command: "touch", args: ["other.txt"], on: laptop.instanceId });
  await expect(byAnotherOwner).rejects.toMatchObject(NOT_FOUND);
});

test("a remote manager tears down the worktree of a run that ends without an agent", async () => {
  const marker = join(space.root, "torn-down");
  const commands = { touch: ["touch"], teardown: { command: ["touch", marker], automatic: true } };
  writeFileSync(join(space.root, "laptop/cotal.yaml"), JSON.stringify({ commands }));
  const runs = runsOf(laptop.session);
  const source = 'await cotal.exec("touch", { name: "touch", worktree: "kept", args: ["kept.txt"] });';
  await runs.result((await runs.start({ source })).runId);
  await expect.poll(() => existsSync(marker), POLL).toBe(true);
});

test.each([
  ["local", "none"],
  ["none", "local"],
  ["local", "forward"],
  ["forward", "local"],
] as const)("W9.22 a manager that was created with execution %s cannot change to %s", async (first, second) => {
  const claim = async (execution: "local" | "forward" | "none" | undefined) => {
    using releases = new DisposableStack();
    return await claimInstance(
      { onClose: (release) => releases.defer(release), log: console },
      { data: join(space.root, first), execution },
    );
  };
  const created = await claim(first);
  await expect(claim(second)).rejects.toThrow("cannot be changed");
  expect(await claim(undefined)).toEqual(created);
  expect(created.runsAgents).toBe(first === "local");
  expect(await claim(first === "none" ? "forward" : first)).toEqual(created);
});

test("a remote agent takes part in a workflow", () => expectWorkflowTurn(laptop));

test("its owner attaches to it and approves its request", async () => {
  const attachment = await attach(laptop.session, resident);
  attachment.prompt("run npm test");
  const approvals = approvalsOf(laptop.session);
  await expect.poll(() => approvals.list(), POLL).toHaveLength(1);
  for (const request of await approvals.list()) await approvals.approve(request);
  let last = "";
  for await (const event of attachment.events) if ((last = JSON.stringify(event)).includes("approved")) break;
  expect(last).toContain("approved");
  await attachment.close();
});

test("its agent's approval names the requester, and is erased with the request", async () => {
  const request = await laptop.session.request({ agent: resident.name }, "run make");
  const approvals = approvalsOf(laptop.session);
  await expect.poll(() => approvals.list(), POLL).toHaveLength(1);
  const [held] = await approvals.list();
  expect(held.call).toMatchObject({ requester: { id: laptop.session.me.id }, request: request.id });
  await approvals.approve(held);
  await request.result();
  expect((await space.run("task", "erase", request.id, "--yes")).out).toContain("1 agent approval");
});

test("W136R.04 a manager that cannot renew reports it, keeps its agents and starts none", async () => {
  isSignedOut = true;
  await expect.poll(laptop.isDegraded, POLL).toBe(true);
  expect((await space.run("manager", "list")).out).toContain("degraded: your sign-in expired");
  expect((await space.run("doctor")).out).toMatch(/warning remote managers: laptop .* is degraded: your sign-in/);
  await expect(agents.spawn({ persona: "coder" })).rejects.toThrow("degraded");
  await expect(agents.control(resident, "restart")).rejects.toThrow("degraded");
  expect(await agents.turn({ agent: resident, prompt: "work 0" })).toMatchObject({ status: "done" });
  isSignedOut = false;
  await expect.poll(laptop.isDegraded, POLL).toBe(false);
});

test("W136R.04 it keeps its agents after its credential has expired, and registers again once it can", async () => {
  isSignedOut = true;
  await expect.poll(laptop.isDegraded, POLL).toBe(true);
  const [{ instanceId, session }, ledger] = [laptop, await bucket("auth")];
  const login = async () => InstanceLoginRow.parse((await ledger.get(`eplogin.instance.${instanceId}`))?.value);
  const { epoch, userKey } = await login();
  // The shortest configurable lifetime is 30 s. A new connection gets the one in the ledger.
  const expires = Math.floor(Date.now() / 1000) + 2;
  await ledger.update(`eplogin.instance.${instanceId}`, (row) => ({ ...(row as object), expires }));
  await ledger.update(`epcred.manager.${instanceId}.${userKey}`, (row) => ({ ...(row as object), exp: expires }));
  await laptop.setLink("down");
  await laptop.setLink("up");
  const isShutOut = async () => Date.now() > expires * 1000 && (await agents.list()).unreachable.includes(instanceId);
  await expect.poll(isShutOut, POLL).toBe(true);

  const answered = Promise.withResolvers<string>();
  onTestFinished(session.onItem(({ from }) => answered.resolve(from.id)).stop);
  await session.dm(`${resident.owner}.resident`, "still there?");
  expect(await answered.promise).toBe(`${resident.owner}.resident`);
  const restart = { agent: { name: resident.name }, action: "restart" };
  await expect(session.call("manager", "control", restart)).rejects.toMatchObject({ code: "unavailable" });
  const listed = await postAs(person("ana"), "/manager-instances");
  expect(listed).toMatchObject({ managers: [{ ready: false, reason: "it has no current credential" }] });
  expect(laptop.isDegraded()).toBe(true);

  isSignedOut = false;
  await expect.poll(laptop.isDegraded, POLL).toBe(false);
  expect(await login()).toMatchObject({ epoch: epoch + 1 });
  expect(await agents.get(resident)).toMatchObject({ pid: resident.pid, restarts: 0 });
});

test("W136R.04 it keeps its agents while its link is cut", () => expectOutageSurvived(laptop, resident.name));

test("W131M.05 W131M.06 W131M.07 W131M.10 another owner, and a manager of theirs that ignores the rules, cannot affect it", async () => {
  const session = await space.openStranger("ben", CAPABILITIES);
  const [theirs, { owner }] = [agentsOf(session), session.me.principal];
  expect(await theirs.list()).toEqual({ agents: [], unreachable: [] });
  for (const on of ["laptop", laptop.instanceId]) {
    await expect(theirs.spawn({ persona: "coder", on })).rejects.toMatchObject(NOT_FOUND);
    await expect(session.call("manager", "remote-remove", { manager: on })).rejects.toMatchObject(NOT_FOUND);
  }

  const launched = Promise.withResolvers<{ goal: SpawnGoal; relay: Relay; manager: string }>();
  const answer = Promise.withResolvers<AgentInfo>();
  const link = new Link({
    broker: { servers: [space.url] },
    register: asPerson("ben", "faulty"),
    onProblem: () => undefined,
    onConnection: (connection, registration) =>
      servePeers(connection, "main", registration, {
        ...operationsWithoutExecution(OPERATION_TABLE, registration.instanceId),
        offer: () => ({ freeSlots: 1, hasRun: false }),
        find: ({ agentId }) => ({ agentId, info: { ...resident, owner, name: "one" } }),
        launch: (goal) => {
          launched.resolve({
            goal,
            relay: relayOn(connection, "main", registration),
            manager: registration.instanceId,
          });
          return answer.promise;
        },
      }),
  });
  onTestFinished(() => link.close());
  await link.refresh();
  const spawning = theirs.spawn({ persona: "any" }).catch(String);
  const { goal, relay, manager } = await launched.promise;
  const { secret, secretDigest } = newAgentSecret();
  const claim = (name: string, change: object = {}) =>
    relay("writeName", {
      name,
      expected: null,
      next: { v: 1, state: "claimed", owner, name, manager, agentId: name, claimant: goal, secretDigest, ...change },
    });
  const { principal, uid } = laptop.session.me;
  const unassigned = [
    { ...goal, caller: { principal, uid } },
    { ...goal, gen: goal.gen + 1 },
  ];
  for (const change of [
    { owner: resident.owner },
    { manager: resident.manager },
    ...unassigned.map((claimant) => ({ claimant })),
  ]) {
    await expect(claim("resident", change)).rejects.toMatchObject(DENIED);
  }
  await expect(claim("cli", { state: "launching", lifecycleUid: session.me.uid })).rejects.toMatchObject(NOT_FOUND);
  expect(await relay("readName", "resident")).toBeNull();
  const enrol = (actor: string, change: object = {}) =>
    relay("enrol", { actor, secretDigest, ...NO_PERMISSIONS, capabilities: ["spawn"], ...change });
  await expect(enrol("one")).rejects.toMatchObject(NOT_FOUND);
  expect([await claim("one"), await claim("two"), await claim("one", { agentId: "x" })]).toEqual([true, true, false]);
  await expect(enrol("one", { capabilities: ["serve"] })).rejects.toMatchObject(DENIED);
  const first = await enrol("one");
  expect(await enrol("one")).toEqual({ ...first, parent: { owner, actor: "cli", uid: session.me.uid } });
  await expect(enrol("one", { capabilities: [] })).rejects.toMatchObject({ code: "conflict" });
  // The name is still `claimed`, so its row does not show that this actor is an agent.
  const login = { kind: "agent", space: "main", owner, actor: "one", secret } as const;
  const agent = await space.openSession({ ...login, exchange: agentExchange(exchange().url) });
  const setPersona = (caller: typeof agent) => caller.call("manager", "persona-set", { name: "any", text: null });
  await expect(setPersona(agent)).rejects.toThrow("a managed agent cannot change personas");
  await agent.close();
  // Claiming a person's name does not make them an agent.
  expect(await claim("cli")).toBe(true);
  expect((await setPersona(session)).data).toMatchObject({ changed: false });
  await expect(enrol("two")).rejects.toMatchObject(DENIED);
  await expect(relay("signSession", { id: `${resident.owner}.cli`, lifecycleUid: uid })).rejects.toMatchObject(DENIED);
  answer.resolve(resident);
  expect(await spawning).toContain("answered for another");
  await expect(theirs.despawn("one")).rejects.toThrow("answered for another");
  for (const actor of ["one", "one", "resident"]) await relay("retire", { actor, secretDigest });
  await expect(relay("resume", { actor: "one", secretDigest })).rejects.toMatchObject(NOT_FOUND);
  expect(await agents.get(resident)).toMatchObject({ pid: resident.pid, state: "idle" });
  expect(await space.metrics("manager")).toContain('total{space="main",command="relay",result="permission-denied"}');
});

test("W131.19 a retirement-only manager ends its own agents, but only once their manager has stopped", async () => {
  const second = space.startManager("second");
  await second.ready;
  await expect.poll(async () => (await space.agents.managers()).managers, POLL).toHaveLength(2);
  const agent = await space.agents.spawn({ persona: "helper" });
  const records = join(space.root, "second", "agents");
  const others = readdirSync(records);
  await space.agents.spawn({ persona: "helper", name: "damaged" });
  const damaged = join(records, readdirSync(records).find((id) => !others.includes(id)) ?? "", "agent.json");
  const retire = async (): Promise<string> => {
    const daemon = space.startManager("second", { COTAL_MANAGER_RETIRE: "true" });
    await daemon.ready.catch(() => undefined);
    await expect.poll(daemon.isRunning, POLL).toBe(false);
    return daemon.log();
  };
  expect(await retire()).toContain("another manager is using");
  expect(await space.agents.get(agent)).toMatchObject({ state: "idle", pid: agent.pid });
  await second.kill();
  const record = readFileSync(damaged);
  writeFileSync(damaged, "{");
  const incomplete = await retire();
  expect(incomplete).toContain('"agent":"helper","outcome":"retired"');
  expect(incomplete).toContain('"agent":"damaged","outcome":"held"');
  expect(incomplete).toContain("could not retire damaged");
  expect(incomplete).not.toContain('"exitCode":0');

  writeFileSync(damaged, record);
  const log = await retire();
  expect(log).toContain('"agent":"helper","outcome":"already-retired"');
  expect(log).toContain('"agent":"damaged","outcome":"retired"');
  expect(log).toContain('"agent":"resident","outcome":"skipped-not-owned"');
  expect(log).toContain('"exitCode":0');
  expect(await space.agents.list()).toEqual({ agents: [], unreachable: [] });
});

test("the operator sees how many managers are registered, and which are offline", async () => {
  expect(await space.run("doctor")).toMatchObject({
    code: 0,
    err: matching(/note remote managers: faulty .* is offline/),
  });
  await expect.poll(() => space.metrics("auth"), POLL).toContain('family="manager-service",state="active"} 2');
  const metrics = await space.metrics("auth");
  expect(metrics).toContain('instance_authorities{space="main",family="manager-service",state="revoking"} 0');
  expect(metrics).toContain('requests_total{space="main",command="manager-register",result="ok"}');
});

test("W9.12 W10.15 another owner cannot list a manager, select it or use its view", async () => {
  for (const subject of ["vic", "wes"]) await space.openStranger(subject, CAPABILITIES);
  expect(await postAs(person("vic"), "/manager-instances")).toEqual({ managers: [] });
  await expect(openManagerView(space.url, person("vic"), laptop.instanceId)).rejects.toThrow("one that you may call");
  await expectViewsSeparated(space.url, person("vic"), person("wes"));
});

test.concurrent("W136R.10 W136R.11 an environment runs one agent, and removing it ends both", async ({ expect }) => {
  const { secret: bootstrapSecret, secretDigest: bootstrapDigest } = newAgentSecret();
  const environment = { owner: space.session.me.principal.owner, environmentId: "box" };
  const terms = { expires: Math.floor(Date.now() / 1000) + 3600, agent: { actor: "boxed", ...NO_PERMISSIONS } };
  await withClient(target(), operatorCredentials(target()), ({ call }) =>
    call("auth", "environment-admit", { ...environment, ...terms, bootstrapDigest }),
  );
  const [file, hosting] = [join(space.root, "bootstrap.json"), hostingIn("box")];
  const consume = () => consumeBootstrapFile(file, hosting.data);
  const content = {
    space: "main",
    server: space.url,
    exchange: hosting.exchange,
    ...environment,
    bootstrapSecret,
  };
  expect(consume).toThrow(file);
  writeFileSync(file, JSON.stringify({ v: 2, ...content }));
  expect(consume).toThrow("version 1");
  writeFileSync(file, JSON.stringify({ v: 1, ...content }));
  const guest = consume();
  expect([existsSync(file), consume()]).toEqual([false, guest]);

  const { running } = await startRemote({ register: registerAsEnvironment(guest), hosting });
  await expect(space.agents.spawn({ persona: "coder" })).rejects.toThrow("runs no agents");
  await expect(space.agents.spawn({ persona: "coder", on: "box", name: "other" })).rejects.toMatchObject(DENIED);
  const agent = await space.agents.spawn({ persona: "coder", on: "box" });
  await expect(attach(space.session, agent)).rejects.toMatchObject({ code: "unimplemented" });
  await expect(space.agents.control(agent, "restart")).rejects.toMatchObject({ code: "failed-precondition" });
  expect(await space.json("manager", "remove", "box")).toMatchObject([{ agents: ["boxed"] }]);
  await expect(running).rejects.toThrow("removed from the space");
  await expect(space.agents.get("boxed")).rejects.toMatchObject(NOT_FOUND);
});

test.concurrent("W131M.11 a platform's manager registers through the operator, and is refused agents of its own", async ({
  expect,
}) => {
  const register = await registerAsPlatform(target());
  const { instanceId, running } = await startRemote({ register });
  for (const step of ["enrollment", "prepare-retirement", "runtime-create", "runtime-status"]) {
    const refused = register({ kind: `manager-managed-agent-${step}` });
    await expect(refused).rejects.toMatchObject({ code: "unimplemented", outcome: "not-executed" });
  }
  await expect(register({ kind: "mint" })).rejects.toMatchObject({ code: "bad-request" });
  const listed = (await space.json("manager", "list")).find(({ name }) => name === "platform");
  expect(listed).toMatchObject({ instanceId, family: "platform-control", status: { execution: "none" } });
  await space.json("manager", "remove", instanceId);
  await expect(running).rejects.toThrow("removed from the space");
});

test.concurrent("revoking the user disconnects the manager and its agents", () =>
  expectRevocationDisconnects(space, laptop));

test("a manager repeats a first login that the auth service answers too late", async () => {
  await space.openStranger("cleo", CAPABILITIES);
  const auth = space.pid("auth");
  const resume = (): void => void process.kill(auth, "SIGCONT");
  onTestFinished(resume);
  const steps: string[] = [];
  const register: Register = async (step) => {
    resume();
    const registration = await asPerson("cleo", "slow")(step);
    steps.push(step.kind);
    if (step.kind === "activate") process.kill(auth, "SIGSTOP");
    return registration;
  };
  await startRemote({ register });
  expect(steps.slice(0, 3)).toEqual(["prepare", "activate", "renew"]);
});
