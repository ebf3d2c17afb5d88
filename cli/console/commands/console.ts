/** `cotal console`: prints a one-time link to the web console, and keeps the user signed in until it is stopped. */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Command } from "commander";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { operatorCredentials } from "../../core/connection/operator.ts";
import { withSession } from "../../core/connection/session.ts";
import type { Target } from "../../core/connection/target.ts";
import { type ConsoleLogin, logIn } from "../login.ts";
import type { OperatorReport } from "../messages.ts";
import { answerAsOperator } from "../operator.ts";
import { openProject } from "../project.ts";
import { startServerProcess } from "../server-process.ts";
import { asFinding, diagnoseEverything } from "../../spaces/doctor/diagnosis.ts";
import { UsageError, wholeNumber } from "../../core/exit.ts";
import { safeAddress } from "../../../shared/local/sign-in/oidc/address.ts";
import { openInBrowser } from "../../identity/oidc/open-browser.ts";
import type { Output } from "../../core/output/output.ts";
import { type Invocation, handle } from "../../program.ts";
import { isWaiting, readAsOperator } from "../../messaging/commands/pending.ts";
import { recordConsole } from "../../webhooks/notify/console-link.ts";

type Options = { readonly port?: number; readonly url?: string; readonly browser: boolean };

/** Maximum number of members with waiting messages in the operator's report. */
const MAX_BACKLOGS = 500;

export function registerConsole(program: Command): void {
  const command = program
    .command("console")
    .description("Open the web console, and stay signed in to it until you press Ctrl-C.")
    .option("--port <n>", "port on 127.0.0.1 (default: any free port)", wholeNumber("--port", 1, 65_535))
    .option("--url <url>", "sign in to a console that is already running", parseUrl)
    .option("--no-browser", "only print the link");
  handle<Options>(command, openConsole);
}

function parseUrl(text: string): string {
  if (safeAddress(text) !== undefined) return text;
  throw new UsageError("--url must use https, or http on this machine", {
    next: "write it like http://127.0.0.1:7680",
  });
}

async function openConsole({ options, out, target: getTarget }: Invocation<Options>): Promise<void> {
  const target = getTarget();
  const credentials = await memberCredentials(target, options, out);
  // Docker Compose sets this variable to the console server's address on its private network.
  const url = options.url ?? (process.env["COTAL_CONSOLE_ADDRESS"] || undefined);
  // Connecting once here gives the usual advice if the space is down or rejects the user.
  if (url === undefined) await withSession({ target, credentials, out, isLongRunning: false }, async () => undefined);
  const isOperator =
    (options.as ?? options.creds) === undefined && existsSync(trustPaths(target.state).operatorCreds(target.space));
  const server = url === undefined ? await startServerProcess(target, options.port ?? 0) : { url, stop: undefined };
  const stopping = new AbortController();
  try {
    if (url === undefined && credentials.kind === "user") recordConsole(target, server.url);
    // A console elsewhere, which has an https address, gets neither this machine's files nor the operator's commands.
    const isLocal = new URL(server.url).protocol === "http:";
    const login = await logIn(server.url, target, credentials, {
      report: isOperator ? () => operatorReport(target, out) : undefined,
      project: isLocal ? openProject(target, credentials) : undefined,
      operator: isOperator ? answerAsOperator(target, isLocal, stopping.signal) : undefined,
      actsAsOperator: isOperator && isLocal,
    });
    if (options.browser && process.stdout.isTTY) openPrivately(await login.newLink());
    await serveUntilStopped(login, out);
  } finally {
    stopping.abort();
    server.stop?.();
  }
}

async function serveUntilStopped(login: ConsoleLogin, out: Output): Promise<void> {
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => stop.abort());
  const printLink = async (): Promise<void> => {
    const link = await login.newLink();
    out.item({ kind: "console", link }, `Open the console: ${out.style("cyan", link)}`);
  };
  await printLink();
  out.note("The link works once, within 5 minutes. Press Enter for another, or Ctrl-C to stop.");
  process.stdin.on("data", () => void printLink().catch((thrown: unknown) => out.error(toCotalError(thrown))));
  await login.serve(stop.signal).finally(() => process.stdin.destroy());
}

/** Other users can read a process's arguments, so the browser gets a private file that redirects to the link. */
function openPrivately(link: string): void {
  const directory = mkdtempSync(join(tmpdir(), "cotal-console-"));
  process.once("exit", () => rmSync(directory, { recursive: true, force: true }));
  const file = join(directory, "open.html");
  writeFileSync(file, `<meta http-equiv="refresh" content="0;url=${link.replaceAll('"', "%22")}">`);
  openInBrowser(pathToFileURL(file));
}

/** Its two parts run together, because each can wait long for a daemon that is frozen. */
export async function operatorReport(target: Target, out: Output): Promise<OperatorReport> {
  const [diagnosis, backlogs] = await Promise.all([diagnoseEverything(target, out), backlogReport(target)]);
  const { findings, notes = [], checked, requests } = diagnosis;
  return { ...backlogs, findings: [...findings, ...notes, ...backlogs.findings], checked: [...checked], requests };
}

async function backlogReport(target: Target): Promise<Pick<OperatorReport, "findings" | "members" | "queues">> {
  try {
    const { members, queues } = await readAsOperator(target, operatorCredentials(target), undefined);
    const behind = members.filter(({ tiers }) => tiers.some(isWaiting)).slice(0, MAX_BACKLOGS);
    return { findings: [], members: behind, queues: [...queues] };
  } catch (thrown) {
    return { findings: [asFinding("backlogs", thrown)], members: [] };
  }
}
