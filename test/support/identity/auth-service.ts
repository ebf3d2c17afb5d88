/**
 * Runs a test space's auth service as a process, with the development issuer by default, and provides HTTP client
 * helpers.
 */
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type Connection, openConnection } from "../../../shared/core/broker/connection/connect.ts";
import { inboxPrefix } from "../../../shared/core/contract/broker-subjects.ts";
import { connId } from "../../../shared/core/contract/principals.ts";
import {
  DevToken,
  ExchangeAnswer,
  ExchangeHeader,
  ExchangePath,
  LocalExchangeFile,
} from "../../../shared/identity/contract/exchange.ts";
import { eventually } from "../programs/cli.ts";
import { recordState } from "../harness/printed.ts";
import type { TestSpace } from "../spaces/space.ts";
import { type DaemonProcess, spawnDaemon } from "../spaces/daemon-process.ts";

export type AuthService = {
  readonly exchangeFile: (space?: string) => LocalExchangeFile;
  /** Any HTTP response from the exchange. */
  readonly post: (path: string, body: unknown, space?: string) => Promise<{ status: number; body: unknown }>;
  /** Signs the local user in as this actor. Throws if the exchange rejects it. */
  readonly signIn: (actor: string, space?: string) => Promise<ExchangeAnswer>;
  /** Connects as an agent does, with the sentinel, bearer token and lifecycle's connection name. */
  readonly connect: (answer: ExchangeAnswer, nonce?: string) => Promise<Connection>;
  readonly log: () => string;
  readonly pid: () => number;
  readonly kill: (signal?: NodeJS.Signals) => Promise<void>;
  readonly restart: () => Promise<void>;
  readonly stop: () => Promise<void>;
};

export type AuthServiceOptions = {
  readonly env?: Readonly<Record<string, string>>;
  /** Distinguishes several processes for one space. */
  readonly name?: string;
  /** The startup timeout. */
  readonly waitMs?: number;
  /** Stop waiting when it logs this text, for tests in which startup is expected to fail. */
  readonly fails?: string;
};

/** The broker address, state directory and provisioner that the service needs. */
type AuthTarget = Pick<TestSpace, "state" | "url" | "spaces" | "issued" | "defer"> & {
  readonly provisioner: Pick<TestSpace["provisioner"], "ready">;
};

/** It stops with the space. */
export async function startAuthService(space: AuthTarget, options: AuthServiceOptions = {}): Promise<AuthService> {
  const lines: string[] = [];
  const opened: Connection[] = [];
  const exchangeFolder = join(space.state, "run", options.name ?? "auth");
  let child: DaemonProcess;
  const start = async (): Promise<void> => {
    recordState(exchangeFolder);
    rmSync(exchangeFolder, { recursive: true, force: true });
    const env = {
      COTAL_SERVERS: space.url,
      COTAL_SPACES: "*",
      COTAL_AUTH_KEYS: join(space.state, "spaces", "{space}", "auth"),
      COTAL_AUTH_POLICY: "auto",
      COTAL_AUTH_DEV_ISSUER: "true",
      COTAL_AUTH_LOOPBACK_FILE: join(exchangeFolder, "exchange-{space}.json"),
      ...options.env,
    };
    child = spawnDaemon("auth", env, lines);
    const isUp = (): boolean => space.spaces.every((one) => existsSync(exchangeFilePath(one)));
    const hasFailed = (): boolean => options.fails !== undefined && lines.join("").includes(options.fails);
    await eventually(
      () => !child.isRunning() || isUp() || hasFailed(),
      (done) => done,
      options.waitMs,
    );
    if (isUp() && child.isRunning()) {
      // The primary writes the provisioner's rows, so with only an edge the provisioner keeps waiting.
      if (options.env?.["COTAL_AUTH_ROLES"] !== "edge") await space.provisioner.ready();
      return;
    }
    await child.kill("SIGKILL");
    throw new Error(`the auth service did not come up:\n${lines.join("")}`);
  };
  const exchangeFilePath = (name: string): string => join(exchangeFolder, `exchange-${name}.json`);
  const first = space.spaces[0] ?? "main";
  const exchangeFile = (name = first): LocalExchangeFile =>
    LocalExchangeFile.parse(JSON.parse(readFileSync(exchangeFilePath(name), "utf8")));
  const post: AuthService["post"] = async (path, body, name = first) => {
    const { url, capability } = exchangeFile(name);
    const answer = await fetch(`${url}${path}`, {
      method: "POST",
      headers: { "content-type": "application/json", [ExchangeHeader.AccessSecret]: capability },
      body: JSON.stringify(body),
    });
    const said: unknown = await answer.json();
    if (typeof said === "object" && said !== null && "bearer" in said) space.issued(String(said.bearer), name);
    return { status: answer.status, body: said };
  };
  const stop = async (): Promise<void> => {
    await Promise.all(opened.map((connection) => connection.close()));
    await child.stop();
    recordState(exchangeFolder);
  };
  await start();
  space.defer(stop);
  return {
    exchangeFile,
    post,
    signIn: async (actor, name = first) => {
      const { idToken } = DevToken.parse((await post(ExchangePath.DevToken, {}, name)).body);
      const answer = await post(ExchangePath.Exchange, { space: name, idToken, actor }, name);
      if (answer.status === 200) return ExchangeAnswer.parse(answer.body);
      throw Object.assign(new Error(`exchange: ${answer.status} ${JSON.stringify(answer.body)}`), answer);
    },
    connect: async ({ bearer, sentinel, lifecycleUid }, nonce = "n".repeat(26)) => {
      const connection = await openConnection({
        servers: [space.url],
        authenticator: { jwt: () => sentinel, token: () => bearer },
        inboxPrefix: inboxPrefix(lifecycleUid, nonce),
        name: connId(lifecycleUid, nonce),
        reconnect: { kind: "bounded", attempts: 1 },
      });
      opened.push(connection);
      return connection;
    },
    log: () => lines.join(""),
    pid: () => child.pid,
    kill: (signal) => child.kill(signal),
    restart: start,
    stop,
  };
}
