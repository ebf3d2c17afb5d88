/**
 * Creates and removes an environment together with the instance authority of its manager (§13.1, §13.6).
 *
 * Invariants
 * 1. The auth service records (admits) the authority before the environment exists. The bootstrap secret, with which
 *    the manager signs in, is generated and added by a second `environment-admit` only once the environment runs.
 * 2. A failed creation is undone. After a crash, the authority and the environment each end at the expiry.
 * 3. Removal destroys the environment even if the space cannot be reached, but then reports that as a failure.
 */
import { randomBytes } from "node:crypto";
import { formatPersona } from "../../../shared/agents/files/persona-file.ts";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import type { AgentInfo, Agents } from "../../../shared/sdk/agents/index.ts";
import { addBuiltinEndpoint } from "../../../shared/endpoints/client/builtin-digests.ts";
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import { CotalError, ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import {
  AUTHORITY_CLUSTER,
  AUTHORITY_DEADLINE_MS,
  type BootstrapFile,
  Admitted,
} from "../../../shared/identity/contract/authorities.ts";
import { REMOTE_CLUSTER, RemoteListAnswer } from "../../../shared/agents/contract/remote.ts";
import { newAgentSecret } from "../../../shared/daemon/managed-identities.ts";
import { oneLine } from "../../core/output/text.ts";
import type { EnvironmentInfo, EnvironmentProvider } from "./provider.ts";

/** `call` acts as the operator. */
export type EnvironmentHost = { readonly provider: EnvironmentProvider; readonly call: Call };

export type EnvironmentPlan = {
  readonly persona: Persona;
  readonly agent: string;
  readonly ttlMs: number;
  /** The agent's owner, and the space's addresses as the environment sees them. */
  readonly access: Omit<BootstrapFile, "v" | "environmentId" | "bootstrapSecret" | "broker">;
  /** Whether the manager registers over NATS instead of at the token exchange. */
  readonly usesBroker?: boolean;
};

type EnvironmentRef = Pick<EnvironmentInfo, "id" | "manager">;

const REGISTRATION_MS = 90_000;
const POLL_MS = 500;
const MAX_ID_PREFIX = 48;

async function ask({ call }: EnvironmentHost, endpoint: EndpointName, command: string, args: object): Promise<unknown> {
  addBuiltinEndpoint(EndpointName.Auth, AUTHORITY_CLUSTER);
  addBuiltinEndpoint(EndpointName.Manager, REMOTE_CLUSTER);
  return (await call(endpoint, command, args, { deadlineMs: AUTHORITY_DEADLINE_MS })).data;
}

/** `spawn` acts as the agent's owner. */
export async function createEnvironment(
  host: EnvironmentHost,
  { persona, agent: name, ttlMs, access, usesBroker = false }: EnvironmentPlan,
  spawn: Agents["spawn"],
): Promise<{ readonly id: string; readonly expires: number; readonly agent: AgentInfo }> {
  // The suffix is random, because the id of a removed environment can never be admitted again.
  const id = `${name.slice(0, MAX_ID_PREFIX)}-${randomBytes(4).toString("hex")}`;
  const expires = Math.ceil((Date.now() + ttlMs) / 1000);
  const { allowSubscribe, allowPublish, role, capabilities = [], env: variables = [] } = persona;
  const agent = { actor: name, allowSubscribe, allowPublish, role, capabilities };
  const terms = { owner: access.owner, environmentId: id, expires, agent };
  const { instanceId: manager, sentinel } = Admitted.parse(
    await ask(host, EndpointName.Auth, "environment-admit", terms),
  );
  try {
    const broker = usesBroker ? { instanceId: manager, sentinel: sentinel ?? throwWithoutSentinel() } : undefined;
    await host.provider.create({ id, manager, agent: name, expires, variables });
    const { secret, secretDigest } = newAgentSecret();
    await ask(host, EndpointName.Auth, "environment-admit", { ...terms, bootstrapDigest: secretDigest });
    const bootstrap = JSON.stringify({
      v: 1,
      ...access,
      environmentId: id,
      bootstrapSecret: secret,
      broker,
    } satisfies BootstrapFile);
    await host.provider.start(id, { personaName: persona.name, persona: formatPersona(persona), bootstrap });
    await untilRegistered(host, { id, manager });
    return {
      id,
      expires,
      agent: await spawn({ persona: persona.name, name, on: manager, supervise: { maxRestarts: 0 } }),
    };
  } catch (thrown) {
    // The first error is the one to report, and whatever remains expires.
    await removeEnvironment(host, { id, manager }).catch(() => undefined);
    throw thrown;
  }
}

function throwWithoutSentinel(): never {
  throw new CotalError(ErrorCode.Internal, "the auth service gave the environment no login for the broker", {
    next: "check the auth service's log, or omit --register-at",
  });
}

async function untilRegistered(host: EnvironmentHost, { id, manager }: EnvironmentRef): Promise<void> {
  const isRunning = async (): Promise<boolean> =>
    (await host.provider.list()).some((each) => each.id === id && each.state === "running");
  const deadline = performance.now() + REGISTRATION_MS;
  while (performance.now() < deadline && (await isRunning())) {
    const { managers } = RemoteListAnswer.parse(await ask(host, EndpointName.Manager, "remote-list", {}));
    if (
      managers.some(
        ({ instanceId, status }) => instanceId === manager && status !== undefined && status.degraded === undefined,
      )
    )
      return;
    await pause(POLL_MS, undefined);
  }
  const output = oneLine(await host.provider.output(id));
  throw new CotalError(ErrorCode.Unavailable, `the environment's manager did not register: ${output}`, {
    next: "check --network, --broker and --exchange, and that the image has the space's version of Cotal",
  });
}

export async function removeEnvironment(host: EnvironmentHost, { id, manager }: EnvironmentRef): Promise<void> {
  const failure = await ask(host, EndpointName.Manager, "remote-remove", { manager }).then(
    () => undefined,
    toCotalError,
  );
  await host.provider.destroy(id);
  if (failure === undefined || failure.code === ErrorCode.NotFound) return;
  throw new CotalError(failure.code, `${id} was destroyed, but its access is not revoked yet: ${failure.message}`, {
    next: `run cotal manager remove ${manager}, or wait for its expiry`,
  });
}
