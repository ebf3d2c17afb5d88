/** A space with one instance of each daemon, as in a new Compose deployment, and credentials with a short lifetime. */
import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { managerEnv, stopRemainingAgents } from "../../../../launcher/stack/managed-agents.ts";
import { daemonEnv } from "../../../../launcher/stack/settings.ts";
import { DAEMON_NAMES, type DaemonName } from "../../../../shared/identity/keys/daemons.ts";
import { CredentialLifetime } from "../../../../shared/core/keys/lifetimes.ts";
import { freePort } from "../../../support/broker/nats-server.ts";
import { WORKTREE_ROOT, createRepository } from "../../../support/changes/repository.ts";
import { sourceFile } from "../../../support/programs/programs.ts";
import { type DaemonProcess, spawnDaemon, spawnSecondInstance } from "../../../support/spaces/daemon-process.ts";
import { deferGroup, extend } from "../../../support/spaces/fixture.ts";
import { startBrokers } from "../../../support/spaces/space.ts";
import { PROJECT_FILES } from "../everyday/work.ts";

export type WeekSpace = Awaited<ReturnType<typeof startWeekSpace>>;
export type SpaceShape = { readonly brokers: 1 | 3; readonly credentialSeconds?: number };

export async function startWeekSpace({ brokers, credentialSeconds }: SpaceShape) {
  return extend(
    await startBrokers({
      auth: "user",
      cluster: brokers === 3,
      credentialSeconds: credentialSeconds ?? CredentialLifetime.Service,
    }),
    async (space) => {
      const { root, state, servers } = space;
      const env = { COTAL_MAX_CREDENTIAL_SECONDS: String(credentialSeconds ?? "") };
      const [project, secretFile] = [join(root, "project"), join(root, "exchange.secret")];
      createRepository(project, PROJECT_FILES);
      writeFileSync(secretFile, randomBytes(32).toString("base64url"), { mode: 0o600 });
      const own = {
        provisioner: { COTAL_REPLICAS: String(brokers) },
        auth: {
          COTAL_AUTH_LOOPBACK: `main=127.0.0.1:${await freePort()}`,
          COTAL_AUTH_LOOPBACK_SECRET_FILE: secretFile,
        },
        manager: {
          ...managerEnv(state, undefined),
          COTAL_MANAGER_PROJECT: "",
          COTAL_MANAGER_WORKSPACE: project,
          COTAL_MANAGER_WORKTREES: WORKTREE_ROOT,
        },
      };
      const settingsOf = (name: DaemonName) => ({
        ...daemonEnv(name, state, servers.join(","), { auth: "user", spaces: ["main"] }),
        ...env,
        ...own[name],
      });

      const renewerEnv = { ...env, COTAL_STATE: state };
      const renewer = execa(process.execPath, [sourceFile("services/trust/renewer")], {
        env: renewerEnv,
        reject: false,
      });
      space.defer(() => renewer.kill("SIGKILL"));
      space.defer(() => stopRemainingAgents(state, ["main"]));
      const logs = new Map(DAEMON_NAMES.map((name) => [name, [] as string[]]));
      const keep = deferGroup<DaemonProcess>(space, (daemon) => daemon.kill());
      const start = (name: DaemonName): DaemonProcess => keep(spawnDaemon(name, settingsOf(name), logs.get(name)));
      const daemons = new Map(DAEMON_NAMES.map((name) => [name, start(name)]));
      await Promise.all([...daemons.values()].map(({ ready }) => ready));
      return {
        env,
        credentialSeconds,
        project,
        /** Sends SIGTERM, and starts the next process only once this one has exited, as `docker compose restart` does. */
        restart: async (name: DaemonName): Promise<void> => {
          await daemons.get(name)!.stop();
          daemons.set(name, start(name));
          await daemons.get(name)!.ready;
        },
        addInstance: async (name: DaemonName): Promise<DaemonProcess> => {
          const second = keep(
            spawnSecondInstance(
              name,
              { ...settingsOf(name), COTAL_AUTH_LOOPBACK: "", COTAL_AUTH_LOOPBACK_SECRET_FILE: "" },
              logs.get(name),
            ),
          );
          await second.ready;
          return second;
        },
        saveLogs: (directory: string): void => {
          mkdirSync(directory, { recursive: true });
          for (const [name, chunks] of logs) writeFileSync(join(directory, `${name}.log`), chunks.join(""));
          for (const [n, broker] of space.brokers.entries())
            writeFileSync(join(directory, `broker-${n}.log`), broker.log());
        },
      };
    },
  );
}
