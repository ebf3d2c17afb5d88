/** A PostgreSQL server of a test's own, from Debian's packages or from the `initdb` on `PATH`. */
import { chownSync, globSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { execa, execaSync } from "execa";
import { onTestFinished } from "vitest";
import { findExecutable } from "../../../shared/agents/programs/find.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { until } from "../../support/until.ts";

const NOBODY = 65_534;

export async function startPostgres() {
  const initdb = findExecutable("initdb", ".", process.env) ?? globSync("/usr/lib/postgresql/*/bin/initdb").at(-1);
  if (initdb === undefined) throw new Error("this test needs PostgreSQL: install the package postgresql");
  const bin = dirname(realpathSync(initdb));
  const program = (name: string): string => join(bin, name);
  const data = mkdtempSync("/tmp/cotal-postgres-");
  // The server refuses to run as root.
  const options = { cwd: data, ...(process.getuid?.() === 0 && { uid: NOBODY, gid: NOBODY }) };
  if (options.uid !== undefined) chownSync(data, NOBODY, NOBODY);
  await execa(initdb, ["--pgdata", data, "--username", "test", "--auth", "trust", "--no-sync"], options);

  const env = { PGHOST: "127.0.0.1", PGPORT: String(await freePort()), PGUSER: "test" };
  const args = ["-D", data, "-h", env.PGHOST, "-p", env.PGPORT, "-k", "", "-F"];
  const server = execa(program("postgres"), args, { ...options, stdio: "ignore", reject: false });
  onTestFinished(async () => {
    server.kill("SIGINT");
    await server;
    rmSync(data, { recursive: true, force: true });
  });
  await until("PostgreSQL is ready", async () => !(await execa(program("pg_isready"), { env, reject: false })).failed);

  const query = (sql: string, database = "postgres"): string[] =>
    execaSync(program("psql"), ["-XAtc", sql, database], { env, lines: true }).stdout;
  return {
    env: { ...env, PATH: `${bin}:${process.env["PATH"]}` },
    query,
    /** Those that the server did not start with. */
    databases: (): string[] =>
      query("SELECT datname FROM pg_database WHERE NOT datistemplate AND datname <> 'postgres'"),
  };
}
