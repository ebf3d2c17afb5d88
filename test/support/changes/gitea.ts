/** A real Gitea on loopback, from `GITEA_BIN` or `PATH`. `git-lfs` must be beside it or on `PATH`. */
import { randomUUID } from "node:crypto";
import { chownSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { execa } from "execa";
import { vi } from "vitest";
import { findExecutable } from "../../../shared/agents/programs/find.ts";
import { freePort } from "../broker/nats-server.ts";

const PROGRAM = process.env["GITEA_BIN"] || findExecutable("gitea", ".", process.env);
const NOBODY = 65_534;

/** In CI these tests always run, and fail without Gitea. */
export const TESTS_GITEA = process.env["CI"] !== undefined || PROGRAM !== undefined;
export const PATH_WITH_LFS = [process.env["PATH"], PROGRAM && dirname(PROGRAM)].filter(Boolean).join(delimiter);

export type Gitea = Awaited<ReturnType<typeof startGitea>>;
export type GiteaUser = {
  readonly password: string;
  readonly token: string;
  /** `path` follows `/api/v1`. Throws unless the request succeeds. */
  readonly api: (method: string, path: string, body?: object) => Promise<unknown>;
};

/** `settings` are added to `app.ini`. With `host`, it serves HTTPS there, with a certificate that this process trusts. */
export async function startGitea(settings = "", host?: string) {
  if (PROGRAM === undefined) throw new Error("Gitea is not installed; set GITEA_BIN");
  // Gitea refuses to run as root, and another user cannot enter the tests' own temporary directory.
  const [home, port] = [mkdtempSync("/tmp/cotal-gitea-"), await freePort()];
  const [url, file] = [`${host === undefined ? "http://127.0.0.1" : `https://${host}`}:${port}`, join(home, "app.ini")];
  const sections = [
    `WORK_PATH=${home}`,
    `[server]\nHTTP_ADDR=${host ?? "127.0.0.1"}\nHTTP_PORT=${port}\nROOT_URL=${url}/\nLFS_START_SERVER=true\nDISABLE_SSH=true`,
    host === undefined ? "" : `PROTOCOL=https\nCERT_FILE=${home}/cert.pem\nKEY_FILE=${home}/key.pem`,
    "[database]\nDB_TYPE=sqlite3",
    "[security]\nINSTALL_LOCK=true",
    "[cron.update_checker]\nENABLED=false",
    "[webhook]\nALLOWED_HOST_LIST=loopback",
    "[log]\nLEVEL=Error",
  ];
  writeFileSync(file, [...sections, settings].join("\n"));
  const isRoot = process.getuid?.() === 0;
  for (const path of isRoot ? [home, file] : []) chownSync(path, NOBODY, NOBODY);
  const env = { PATH: PATH_WITH_LFS, HOME: home };
  const options = { cwd: home, env, extendEnv: false, ...(isRoot && { uid: NOBODY, gid: NOBODY }) };
  if (host !== undefined) await execa(PROGRAM, ["cert", "--ca", "--host", host], options);
  const certificate = host && readFileSync(join(home, "cert.pem"), "utf8");
  if (certificate) setDefaultCACertificates([...getCACertificates(), certificate]);
  const server = execa(PROGRAM, ["web", "-c", file], { ...options, reject: false });
  const stop = async (): Promise<void> => {
    server.kill("SIGKILL");
    await server;
    rmSync(home, { recursive: true, force: true, maxRetries: 5 });
  };
  try {
    await vi.waitFor(() => fetch(`${url}/api/v1/version`), { timeout: 90_000, interval: 300 });
  } catch (cause) {
    await stop();
    throw new Error(`Gitea did not start: ${(await server).message}`, { cause });
  }

  /** The user's address is `NAME@example.com`. */
  const addUser = async (name: string, scopes = ["all"]): Promise<GiteaUser> => {
    const password = `${name}-test-password`;
    const user = [`--username=${name}`, `--password=${password}`, `--email=${name}@example.com`];
    const access = ["--must-change-password=false", "--access-token", `--access-token-scopes=${scopes.join(",")}`];
    const { stdout } = await execa(PROGRAM, ["admin", "user", "create", "-c", file, ...user, ...access], options);
    const token = String(/[0-9a-f]{40}/.exec(stdout)?.[0]);
    const headers = { authorization: `token ${token}`, "content-type": "application/json" };
    const api: GiteaUser["api"] = async (method, path, body) => {
      const response = await fetch(`${url}/api/v1${path}`, {
        method,
        headers,
        ...(body && { body: JSON.stringify(body) }),
      });
      const text = await response.text();
      if (!response.ok) throw new Error(`Gitea answered ${method} ${path} with ${response.status}: ${text}`);
      return JSON.parse(text || "null") as unknown;
    };
    return { password, token, api };
  };
  return { url, certificate, addUser, stop };
}

/** Gives a user another token, with the scopes that a manager needs. Gitea manages tokens only for a password. */
export async function addToken({ url }: Gitea, login: string, { password }: GiteaUser) {
  const headers = { authorization: `Basic ${btoa(`${login}:${password}`)}`, "content-type": "application/json" };
  const body = JSON.stringify({ name: randomUUID(), scopes: ["write:repository", "write:issue", "read:user"] });
  const tokens = `${url}/api/v1/users/${login}/tokens`;
  const { id, sha1: value } = await (await fetch(tokens, { method: "POST", headers, body })).json();
  const revoke = async (): Promise<void> => {
    const { ok, status } = await fetch(`${tokens}/${id}`, { method: "DELETE", headers });
    if (!ok) throw new Error(`Gitea answered the token's deletion with ${status}`);
  };
  return { value: String(value), revoke };
}
