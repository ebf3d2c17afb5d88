/** What the everyday clients have in common. They are written as the manual shows, so none of them retries. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { signedIn } from "../../../../shared/local/signed-in.ts";
import { type Session, type SessionOptions, connect } from "../../../../shared/sdk/index.ts";
import { type Running, startCli } from "../../../support/programs/cli.ts";
import { blockWith } from "../../../support/programs/documented.ts";
import { until } from "../../../support/until.ts";

/** One user's machine. */
export type User = {
  readonly servers: readonly string[];
  readonly state: string;
  /** The manager's workspace, a Git repository. Commands run in it. */
  readonly project: string;
  /** For the clients' own files. */
  readonly directory: string;
  readonly env: Readonly<Record<string, string>>;
  /** Reports an error that belongs to no request, such as a program that has exited. */
  readonly fail: (message: string) => void;
  readonly onDisconnect: (actor: string) => void;
  readonly defer: (cleanUp: () => unknown) => void;
};

/** Performs one request with this unique id, and throws unless its result is right. */
export type Request = (id: string) => Promise<unknown>;

/** Only stops a wait that would never end. */
export const ANSWER_LIMIT_MS = 120_000;

const CHECKOUT = join(import.meta.dirname, "..", "..", "..", "..");

export const placeOf = ({ state, servers }: User): string[] => ["--state", state, "--server", servers[0]!];

export const startCotal = (user: User, ...args: string[]): Running =>
  startCli([...args, "--json", ...placeOf(user)], { cwd: user.project, env: user.env });

export async function cotal(user: User, ...args: string[]) {
  const { code, out, err, items } = await startCotal(user, ...args).ended;
  if (code !== 0) throw new Error(`cotal ${args.join(" ")} ended with ${code}: ${out.slice(-1000)} ${err}`);
  return items();
}

export function loginOf({ servers, state, onDisconnect }: User, actor: string): SessionOptions {
  return {
    servers,
    credentials: signedIn({ actor, state, space: "main" }),
    onEvent: ({ type }) => {
      if (type === "down") onDisconnect(actor);
    },
  };
}

export async function openSession(user: User, actor: string): Promise<Session> {
  const session = await connect(loginOf(user, actor));
  user.defer(() => session.close());
  return session;
}

/** Runs a program of the manual, changing only the broker's address and where `cotal` is installed. */
export async function startExample(user: User, page: string, name: string): Promise<void> {
  const { exports } = JSON.parse(readFileSync(join(CHECKOUT, "package.json"), "utf8"));
  const source = blockWith(page, `// ${name}`)
    .replace(/servers: \[.*?\]/, `servers: ${JSON.stringify(user.servers)}`)
    .replaceAll(/from "cotal(.*?)"/g, (_, module) => `from "${join(CHECKOUT, exports[`.${module}`].default)}"`);
  const file = join(user.directory, name);
  writeFileSync(file, source);
  const child = execa(process.execPath, [file], {
    cwd: user.directory,
    env: { COTAL_STATE: user.state },
    reject: false,
  });
  user.defer(() => child.kill("SIGKILL"));
  void child.then(({ stderr }) => user.fail(`${name} exited: ${stderr}`));
  let output = "";
  child.stdout.on("data", (chunk) => (output += chunk));
  await until(`${name} is ready`, () => output.includes("Ready"), ANSWER_LIMIT_MS);
}
