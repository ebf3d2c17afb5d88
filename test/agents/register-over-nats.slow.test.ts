/** People and environments register managers over NATS. Each permission is probed on a live broker. */
import { hash, randomBytes } from "node:crypto";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { createEnvironment } from "../../cli/agents/environments/lifecycle.ts";
import { type BootstrapLogin, openBootstrapConnection } from "../../cli/agents/manager/bootstrap-connection.ts";
import { registerAsEnvironment, registerThroughBroker } from "../../cli/agents/manager/registration.ts";
import { operatorCredentials, withClient } from "../../cli/core/connection/operator.ts";
import { resolveTarget } from "../../cli/core/connection/target.ts";
import type { EnvironmentProvider } from "../../cli/agents/environments/provider.ts";
import { runRemoteManager } from "../../services/manager/remote/manager.ts";
import type { Register } from "../../shared/agents/manager-process.ts";
import { readPersonaFile } from "../../shared/agents/files/persona-file.ts";
import { exchangeAt } from "../../shared/local/sign-in/sign-in.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { newAgentSecret } from "../../shared/daemon/managed-identities.ts";
import { createLog } from "../../shared/daemon/process/log.ts";
import { addBuiltinEndpoint } from "../../shared/endpoints/client/builtin-digests.ts";
import { callOn } from "../../shared/endpoints/client/caller.ts";
import { createTransport } from "../../shared/endpoints/client/transport.ts";
import { watchDenials } from "../../shared/core/broker/connection/denials.ts";
import type { UserCredentials } from "../../shared/identity/client/identity.ts";
import { AUTHORITY_CLUSTER, Admitted, BootstrapFile } from "../../shared/identity/contract/authorities.ts";
import { bootstrapCaller } from "../../shared/identity/contract/bootstrap-login.ts";
import { hasAuthorityEnded } from "../../shared/identity/rows/authorities.ts";
import { allowViolation } from "../support/harness/violation-audit.ts";
import { type ManagedSpace, credentialsOf, startManagedSpace } from "../support/spaces/managed-space.ts";
import { createWorkspace } from "./support/remote-manager.ts";

const DENIED = { code: "permission-denied" };
const REJECTED = { code: "unauthenticated" };
let space: ManagedSpace;

const target = (state = space.state) => resolveTarget({ state });
const prepare = () => ({ kind: "prepare", userKey: newKey("user").publicKey }) as const;
const LAPTOP = { name: "laptop", installation: "laptop".padEnd(26, "0") };
const asPerson = (subject: string, state = space.state): Register =>
  registerThroughBroker(target(state), credentialsOf(state, subject, "cli") as UserCredentials, LAPTOP);

beforeAll(async () => {
  addBuiltinEndpoint("auth", AUTHORITY_CLUSTER);
  allowViolation(/\.auth\.(?:manager-register|environment-)/);
  space = await startManagedSpace({ COTAL_AUTH_REGISTER_AT_BROKER: "true" });
  await space.audit();
});
afterAll(() => space.stop());

async function admit(environmentId: string): Promise<BootstrapLogin> {
  const { secret: bootstrapSecret, secretDigest: bootstrapDigest } = newAgentSecret();
  const environment = { owner: space.session.me.principal.owner, environmentId };
  const agent = { actor: environmentId, allowSubscribe: [], allowPublish: [], capabilities: [] };
  const terms = { ...environment, agent, expires: Math.floor(Date.now() / 1000) + 3600, bootstrapDigest };
  const { data } = await withClient(target(), operatorCredentials(target()), ({ call }) =>
    call("auth", "environment-admit", terms),
  );
  const { instanceId, sentinel = "" } = Admitted.parse(data);
  const addresses = { space: "main", server: space.url, exchange: "unused" };
  const secrets = { bootstrapSecret, secret: newAgentSecret().secret };
  return { v: 1, ...addresses, ...environment, ...secrets, broker: { instanceId, sentinel } };
}

const argsOf = ({ environmentId, bootstrapSecret, secret }: BootstrapLogin) => ({
  environmentId,
  bootstrapDigest: hash("sha256", bootstrapSecret),
  managerDigest: hash("sha256", secret),
  request: prepare(),
});

test("W131M.01 only a person with supervise registers a manager, and only as their own", async () => {
  const [ana, ben] = [await space.openStranger("ana", "supervise"), await space.openStranger("ben", "supervise")];
  await space.openStranger("cleo", "spawn");
  const [first, second] = [await asPerson("ana")(prepare()), await asPerson("ben")(prepare())];
  expect([first.owner, second.owner]).toEqual([ana.me.principal.owner, ben.me.principal.owner]);
  expect(first.instanceId).not.toBe(second.instanceId);
  await expect(asPerson("cleo")(prepare())).rejects.toMatchObject(DENIED);
  const forOther = { ...LAPTOP, request: prepare(), family: "manager-service", owner: first.owner, actor: "cli" };
  await expect(ben.call("auth", "manager-register", forOther)).rejects.toMatchObject(DENIED);
  await expect(ben.call("auth", "manager-register-own", forOther)).rejects.toMatchObject({ code: "bad-request" });
});

test("W131M.01 by default, supervise is not enough to register a manager over NATS", async () => {
  const plain = await startManagedSpace();
  onTestFinished(plain.stop);
  await plain.openStranger("ana", "supervise");
  await expect(asPerson("ana", plain.state)(prepare())).rejects.toMatchObject({
    ...DENIED,
    next: expect.stringContaining("COTAL_AUTH_REGISTER_AT_BROKER"),
  });
});

test("W131M.01 a manager that registered over NATS learns that it was removed", async () => {
  await space.openStranger("dev", "supervise");
  const { userKey } = prepare();
  const register = asPerson("dev");
  const { epoch, instanceId } = await register({ kind: "prepare", userKey });
  expect(await register({ kind: "activate", userKey, epoch })).toHaveProperty("sentinel");
  await space.json("manager", "remove", instanceId);
  await expect(register({ kind: "renew", userKey, epoch })).rejects.toSatisfy(hasAuthorityEnded);
});

test("W136R.08 an environment registers over NATS and runs its agent", async () => {
  const { workspace, personas } = createWorkspace(`${space.root}/box`);
  const exchange = exchangeAt(target(), undefined).url;
  const stopping = new AbortController();
  let running: Promise<void> | undefined;
  let id = "";
  onTestFinished(() => (stopping.abort(), running));
  // Stands in for Docker. The manager gets no address of the exchange to register at.
  const provider = {
    create: async (request) => void ({ id } = request),
    list: async () => [{ id, manager: "", agent: "", expires: 0, state: "running" }],
    output: async () => "",
    destroy: async () => stopping.abort(),
    start: async (_id, { bootstrap }) => {
      const login = { ...BootstrapFile.parse(JSON.parse(bootstrap)), secret: newAgentSecret().secret };
      running = runRemoteManager({
        space: "main",
        server: login.server,
        register: registerAsEnvironment(login),
        hosting: { workspace, personas, data: `${workspace}/data`, capacity: 1, exchange },
        log: createLog({ service: "manager", level: "silent" }),
        signal: stopping.signal,
        onReady: () => undefined,
        onProblem: () => undefined,
      });
    },
  } satisfies EnvironmentProvider;
  const access = { space: "main", server: space.url, exchange: "unused", owner: space.session.me.principal.owner };
  const { persona } = readPersonaFile(`${personas}/coder.md`);
  const plan = { persona, agent: "boxed", ttlMs: 3_600_000, access, usesBroker: true };
  await withClient(target(), operatorCredentials(target()), ({ call }) =>
    createEnvironment({ provider, call }, plan, space.agents.spawn),
  );
  expect(await space.agents.turn({ agent: { name: "boxed" }, prompt: "work 0" })).toMatchObject({ status: "done" });
});

test("W136R.08 the broker admits only the first manager with the right secret, until it is removed", async () => {
  const [login, other] = [await admit("first"), await admit("second")];
  const attempt = (change: Partial<BootstrapLogin>) => registerAsEnvironment({ ...login, ...change })(prepare());
  await expect(attempt({ bootstrapSecret: other.bootstrapSecret })).rejects.toMatchObject(REJECTED);
  expect(await attempt({})).toMatchObject({ instanceId: login.broker.instanceId, epoch: 1 });
  await expect(attempt({ secret: other.secret })).rejects.toMatchObject(REJECTED);
  await space.json("manager", "remove", login.broker.instanceId);
  await expect(attempt({})).rejects.toMatchObject(REJECTED);
  expect(() => attempt({ server: "nats://broker.invalid:4222" })).toThrow("only over TLS");
  expect(() => attempt({ server: "nats://127.0.0.1:1,nats://broker.invalid:4222" })).toThrow("only over TLS");
});

test("W136R.08 W136R.11 a bootstrap connection registers only its own environment until that is removed, and nobody else may", async () => {
  const [login, other] = [await admit("third"), await admit("fourth")];
  const { nc, inboxPrefix, close } = await openBootstrapConnection(login);
  onTestFinished(close);
  const caller = bootstrapCaller(login.owner, login.broker.instanceId);
  const denials = watchDenials(nc);
  const call = callOn(
    createTransport({ nc, space: "main", caller, name: "probe", inboxPrefix, denials, random: randomBytes }),
  );
  await expect(call("auth", "environment-register", argsOf(other))).rejects.toMatchObject(DENIED);
  await expect(call("auth", "manager-register-own", { ...LAPTOP, request: prepare() })).rejects.toMatchObject(DENIED);
  await expect(space.session.call("auth", "environment-register", argsOf(login))).rejects.toMatchObject(DENIED);
  expect((await call("auth", "environment-register", argsOf(login))).data).toMatchObject({ epoch: 1 });
  await space.json("manager", "remove", login.broker.instanceId);
  await expect(call("auth", "environment-register", argsOf(login))).rejects.toSatisfy(hasAuthorityEnded);
});
