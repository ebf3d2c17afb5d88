/** A cluster of three brokers with a space of three replicas, its daemons, and sessions that know all three servers. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Session, connect } from "../../shared/sdk/index.ts";
import { type TestCluster, startCluster } from "./cluster.ts";
import { cli } from "./cli.ts";
import { spawnDaemon } from "./daemon-process.ts";

export type ClusterWorld = {
  readonly cluster: TestCluster;
  readonly servers: readonly string[];
  /** A session with a credential that is minted for it. */
  readonly session: (actor: string) => Promise<Session>;
  readonly stop: () => Promise<void>;
};

export async function startClusterWorld(): Promise<ClusterWorld> {
  const cluster = await startCluster(3);
  const servers = cluster.brokers.map(({ url }) => url);
  const daemons = (["provisioner", "delivery"] as const).map((name) => startDaemon(cluster, servers, name));
  await Promise.all(daemons.map(({ ready }) => ready));
  const where = ["--state", cluster.state, "--server", servers[0] ?? ""];
  // Lift the default limits of 1,000 per sender and member, so that all messages can be counted.
  for (const store of ["chat", "delivery"]) {
    const set = await cli(["limits", "set", store, "--count", "none", ...where]);
    if (set.code !== 0) throw new Error(`limits: ${set.out} ${set.err}`);
  }
  const sessions: Session[] = [];
  return {
    cluster,
    servers,
    session: async (actor) => {
      const file = join(cluster.state, `${actor}.creds`);
      const lists = ["--owner", "acme", "--actor", actor, "--subscribe", ">", "--out", file];
      const minted = await cli(["mint", ...where, ...lists]);
      if (minted.code !== 0) throw new Error(`mint: ${minted.out} ${minted.err}`);
      const credentials = { kind: "static", text: readFileSync(file, "utf8") } as const;
      const reconnect = { kind: "endless", baseMs: 50, capMs: 500 } as const;
      const session = await connect({ servers: [...servers], credentials, reconnect });
      sessions.push(session);
      return session;
    },
    stop: async () => {
      await Promise.all(sessions.map((session) => session.close()));
      await Promise.all(daemons.map(({ end }) => end()));
      await cluster.stop();
    },
  };
}

/** Starts a daemon configured with three replicas and all three servers. */
export function startDaemon({ state }: TestCluster, servers: readonly string[], name: "provisioner" | "delivery") {
  const { ready, kill } = spawnDaemon(name, {
    COTAL_SERVERS: servers.join(","),
    COTAL_SPACES: "*",
    COTAL_REPLICAS: "3",
    COTAL_BROKER: "accounts",
    COTAL_PROVISIONER_KEYS: join(state, "spaces", "{space}", "provisioner"),
    COTAL_DELIVERY_KEYS: join(state, "spaces", "{space}", "delivery"),
  });
  return { ready, kill, end: () => kill("SIGTERM") };
}
