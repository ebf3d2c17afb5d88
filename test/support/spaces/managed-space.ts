/** A local space with a manager, a temporary workspace, and personas that need no model. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SignJWT, decodeJwt, importJWK } from "jose";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { managerEnv } from "../../../launcher/stack/managed-agents.ts";
import { readStackRecord } from "../../../shared/local/stack-record.ts";
import { daemonEnv } from "../../../launcher/stack/settings.ts";
import { type AgentInfo, type Agents, agentsOf } from "../../../exports/source/agents.ts";
import type { InboxItem, SessionCredentials, Session } from "../../../shared/sdk/index.ts";
import { loadOrCreateDevIssuer } from "../../../shared/identity/keys/dev-issuer.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { withDaemons } from "../programs/cli.ts";
import { spawnDaemon } from "./daemon-process.ts";
import { until } from "../until.ts";
import { type LocalSpace, createLocalSpace } from "./local-space.ts";
import { extend } from "./fixture.ts";
import { WORKTREE_ROOT } from "../changes/repository.ts";

export type ManagedSpace = Awaited<ReturnType<typeof startManagedSpace>>;

const WAIT_MS = 80_000;

export const personaText = (...fields: string[]): string => `---\n${fields.join("\n")}\n---\nHelp.\n`;

/** The persona `helper` is the scripted agent. `prepare` runs before the first `cotal up`. */
export async function startManagedSpace(
  env: Readonly<Record<string, string>> = {},
  prepare?: (state: string, port: number) => Promise<void>,
  otherDaemons: readonly string[] = [],
) {
  return extend(await createLocalSpace(), async (space) => {
    await prepare?.(space.state, space.port);
    return addManager(space, env, otherDaemons);
  });
}

async function addManager(space: LocalSpace, env: Readonly<Record<string, string>>, otherDaemons: readonly string[]) {
  const { root, state } = space;
  const [workspace, personas] = [join(root, "workspace"), join(root, "personas")];
  for (const directory of [workspace, personas]) mkdirSync(directory);
  const writePersona = (name: string, ...fields: string[]): void =>
    writeFileSync(join(personas, `${name}.md`), personaText(...fields));
  writePersona("helper", "agent: scripted");
  const up = (): Promise<void> =>
    space.up(["--personas", personas, withDaemons("manager", ...otherDaemons)], {
      COTAL_MANAGER_WORKSPACE: workspace,
      COTAL_MANAGER_WORKTREES: WORKTREE_ROOT,
      ...env,
    });
  await up();

  const openSession = (credentials: SessionCredentials): Promise<Session> => space.sessions.own({ credentials });
  const session = await openSession(signedIn({ actor: "cli", state }));
  const items: InboxItem[] = [];
  session.onItem((item) => void items.push(item));
  return {
    workspace,
    session,
    /** What `session` has received. */
    items,
    agents: agentsOf(session),
    /** Starts the space again, with the same settings. */
    up,
    openSession,
    writePersona,
    /** Waits until `session` has received a message that contains the text. */
    untilReceived: (text: string) =>
      until(
        `received ${text}`,
        () => items.some((item) => item.text.includes(text)) || items.map((item) => item.text).join("\n"),
        WAIT_MS,
      ),
    /** Fetches the metrics of a daemon that the launcher started. */
    metrics: async (daemon: string): Promise<string> => {
      const port = readStackRecord(state)?.children.find(({ name }) => name === daemon)?.health;
      return (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    },
    /** Opens a session of another owner. */
    openStranger: async (subject: string, capabilities: string): Promise<Session> => {
      const { owner } = (await openSession(credentialsOf(state, subject, "first"))).me.principal;
      await space.json("actor", "grant", `${owner}.cli`, "--capability", capabilities);
      return openSession(credentialsOf(state, subject, "cli"));
    },
    /** Starts another manager. The same name gets the same data directory. */
    startManager: (name: string, overrides: Readonly<Record<string, string>> = {}) => {
      const daemon = spawnDaemon("manager", {
        ...daemonEnv("manager", state, space.url, { auth: "user", spaces: [] }),
        ...managerEnv(state, personas),
        COTAL_SPACES: "main",
        COTAL_HEALTH_PORT: "0",
        COTAL_MANAGER_DATA: join(root, name),
        COTAL_MANAGER_WORKSPACE: workspace,
        COTAL_MANAGER_WORKTREES: WORKTREE_ROOT,
        ...overrides,
      });
      space.defer(daemon.stop);
      return daemon;
    },
  };
}

/** Signs in another user with the test space's development issuer key. */
export function credentialsOf(state: string, subject: string, actor: string): SessionCredentials {
  const own = signedIn({ actor, state });
  const { jwk } = loadOrCreateDevIssuer(trustPaths(state).auth("main"));
  const idToken = async (): Promise<string> =>
    new SignJWT(decodeJwt(await own.idToken()))
      .setSubject(subject)
      .setProtectedHeader({ alg: "EdDSA", kid: "dev", typ: "JWT" })
      .sign(await importJWK(jwk, "EdDSA"));
  return { ...own, idToken };
}

/** Waits until the agent has these values, also across an outage of its manager. */
export async function untilAgent(agents: Agents, name: string, expected: Partial<AgentInfo>): Promise<AgentInfo> {
  let latest: AgentInfo | undefined;
  const matches = (info: AgentInfo): true | string => {
    latest = info;
    return (
      Object.entries(expected).every(([key, value]) => info[key as keyof AgentInfo] === value) || JSON.stringify(info)
    );
  };
  await until(`${name} has ${JSON.stringify(expected)}`, () => agents.get(name).then(matches, String), WAIT_MS);
  return latest as AgentInfo;
}

export async function collect<T>(source: AsyncIterable<T>): Promise<T[]> {
  const items: T[] = [];
  for await (const item of source) items.push(item);
  return items;
}

export function sigkill(pid: number | undefined): void {
  if (pid === undefined || pid <= 0) throw new Error("there is no process to kill");
  process.kill(pid, "SIGKILL");
}
