/** Runs the manual's services on the host of a Compose deployment. The Python one needs nats.py. */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { printed } from "../../support/harness/printed.ts";
import { blockWith } from "../../support/programs/documented.ts";
import type { Compose } from "./compose.ts";

const PYTHON = process.env["NATS_PYTHON_BIN"] ?? "python3";

export type ServiceProcess = {
  readonly approval: () => Promise<string>;
  readonly ready: () => Promise<string>;
  /** Resolves with the error output. */
  readonly ended: Promise<string>;
  readonly stop: () => Promise<string>;
};

export type Service = {
  readonly endpoint: string;
  readonly stateFile: string;
  readonly start: () => ServiceProcess;
  /** Takes the ID token from this program only. */
  readonly signOut: () => Promise<void>;
  /** Runs `cotal call`, and returns whether it printed the right answer. Throws if the call fails. */
  readonly answers: () => Promise<boolean>;
};

function startProgram(file: string, args: string[], cwd: string, env = {}): ServiceProcess {
  const child = execa(file, args, { cwd, env, reject: false, stdin: "ignore" });
  const [approval, ready] = [Promise.withResolvers<string>(), Promise.withResolvers<string>()];
  const ended = child.then(({ stdout, stderr }) => (printed("service", stdout + stderr), stderr));
  child.stdout.on("data", (data) => {
    const id = /(?:cotal approve |"approval": ")([^"\s]+)/.exec(String(data))?.[1];
    if (id !== undefined) approval.resolve(id);
    if (String(data).includes("ready")) ready.resolve(String(data));
  });
  const unlessEnded = (promise: Promise<string>) =>
    Promise.race([promise, ended.then((text) => Promise.reject(new Error(`the service ended: ${text}`)))]);
  return {
    approval: () => unlessEnded(approval.promise),
    ready: () => unlessEnded(ready.promise),
    ended,
    stop: () => (child.kill("SIGINT"), ended),
  };
}

function answersWith(project: Compose, endpoint: string, command: string, expected: string) {
  return async () => {
    const { code, out, err } = await project.start("call", endpoint, command, "--args", '"nats"', "--as", "cli").ended;
    if (code !== 0) throw new Error(`the call to ${endpoint} failed: ${err}`);
    return JSON.parse(out) === expected;
  };
}

export async function pythonService(project: Compose, root: string): Promise<Service> {
  const endpoint = "com.example.upper";
  const [stateFile, tokenFile] = [join(root, "upper.state.json"), join(root, "token.txt")];
  const user = signedIn({ actor: "cli", state: project.state });
  writeFileSync(tokenFile, await user.idToken());
  const options = ["--server", project.server, "--exchange", user.exchange().url, "--token-file", tokenFile];
  const args = ["-B", "examples/python-client/main.py", ...options, "unattended", endpoint, stateFile];
  return {
    endpoint,
    stateFile,
    start: () => startProgram(PYTHON, args, root),
    signOut: async () => rmSync(tokenFile),
    answers: answersWith(project, endpoint, "upper", "NATS"),
  };
}

/** The program of docs/services/services.md, with its own copy of the operator's state. */
export async function sdkService(project: Compose, root: string, kind: "unattended" | "signed-in"): Promise<Service> {
  const endpoint = "com.example.notes";
  const state = join(root, ".cotal", "notes");
  const source = blockWith("services/services.md", "// notes.mjs")
    .replace("127.0.0.1:4222", project.server)
    .replace("service: {", kind === "unattended" ? 'service: { stateFile: "notes.state.json",' : "$&")
    .replace("const error =", 'console.log("ready");\n$&');
  writeFileSync(join(root, "notes.mjs"), source);
  await project.shell(`deploy/desk ${state}`);
  const env = { COTAL_STATE: state };
  return {
    endpoint,
    stateFile: join(root, "notes.state.json"),
    start: () => startProgram(process.execPath, ["notes.mjs"], root, env),
    signOut: async () => {
      await project.shell(`export COTAL_STATE=${state} COTAL_SERVER=${project.server}
        cotal logout; ! cotal whoami --as cli`);
    },
    answers: answersWith(project, endpoint, "search", "2 notes about nats"),
  };
}

/** Assigns the name, starts and approves the service, and lets the actor `cli` call it. */
export async function startApproved(project: Compose, { endpoint, start }: Service): Promise<ServiceProcess> {
  await project.json("endpoint", "assign", endpoint, "--owner", "me");
  const running = start();
  try {
    await project.json("approve", await running.approval());
    await running.ready();
    await project.json("service", "allow", endpoint, "cli");
    return running;
  } catch (error) {
    await running.stop();
    throw error;
  }
}
