/** `cotal manager`: runs agents on this machine for a space that is hosted elsewhere. */
import { rmSync, statSync } from "node:fs";
import { hostname } from "node:os";
import { join, resolve } from "node:path";
import type { Command } from "commander";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import { isWebSocketAddress } from "../../../shared/core/broker/connection/websocket-address.ts";
import { addBuiltinEndpoint } from "../../../shared/endpoints/client/builtin-digests.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { ID_TOKEN } from "../../../shared/core/contract/grammar.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { hasAuthorityEnded } from "../../../shared/identity/rows/authorities.ts";
import { AUTHORITY_DEADLINE_MS } from "../../../shared/identity/contract/authorities.ts";
import {
  REMOTE_CLUSTER,
  RemoteListAnswer,
  type RemoteManager,
  RemoveAnswer,
} from "../../../shared/agents/contract/remote.ts";
import { readOrCreateUid } from "../../../shared/identity/keys/folder.ts";
import { adminCredentials } from "../../identity/identity.ts";
import { exchangeUrl } from "../../../shared/local/sign-in/login-file.ts";
import {
  OWN_ACTOR,
  exchangeAt,
  isUserSpace,
  loginOf,
  noSignInError,
  userCredentials,
} from "../../../shared/local/sign-in/sign-in.ts";
import { withClient } from "../../core/connection/operator.ts";
import { UsageError, wholeNumber } from "../../core/exit.ts";
import { runManagerProcess } from "../manager/process.ts";
import {
  consumeBootstrapFile,
  registerAsEnvironment,
  registerAsPerson,
  registerAsPlatform,
  registerThroughBroker,
} from "../manager/registration.ts";
import { examples } from "../../core/output/help.ts";
import { oneLine, plural, tableWithHeader } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";

type Directories = { readonly workspace?: string; readonly personas?: string };
type StartOptions = Directories & { readonly name?: string; readonly capacity: number; readonly registerAt?: string };
type GuestOptions = Directories & { readonly data: string };
type PlatformOptions = { readonly predecessor?: string };

const DEFAULT_CAPACITY = 8;

export function registerManager(program: Command): void {
  const group = program.command("manager").description("Run your agents on your own machine, in a shared space.");
  handle<StartOptions>(
    withDirectories(group.command("start", { isDefault: true }))
      .description("Run a manager until you press Ctrl-C. It needs the capability supervise. This is the default.")
      .addHelpText("after", examples("manager --name laptop --register-at http://127.0.0.1:7480"))
      .option("--name <name>", "its name for cotal spawn --on (default: the host name)", parseName)
      .option("--capacity <n>", "maximum number of agents", wholeNumber("--capacity", 0, 500), DEFAULT_CAPACITY)
      .option(
        "--register-at <url>",
        "the space's loopback exchange, or the word broker (default: broker for a WebSocket server, else the exchange that you signed in at)",
      ),
    start,
  );
  handle(group.command("list").description("List your remote managers. The operator sees everyone's."), list);
  handle(
    group.command("remove <manager>").description("Disconnect a remote manager and end its agents for good."),
    remove,
  );
  handle<GuestOptions>(
    withDirectories(group.command("guest <bootstrap-file>"))
      .description("Run the manager of an environment. An environment provider starts this, as root.")
      .option("--data <dir>", "where it stores its secrets and its agent's files", "/var/lib/cotal-guest"),
    guest,
  );
  handle<PlatformOptions>(
    group
      .command("platform")
      .description("As the operator, run a hosting platform's control manager. It runs no agents.")
      .option("--predecessor <id>", "a manager instance that must have stopped first"),
    platform,
  );
}

function withDirectories(command: Command): Command {
  return command
    .option("--workspace <dir>", "the agents' working directory (default: the current one)", parseDirectory)
    .option("--personas <dir>", "directory of persona files (default: .cotal/agents in the workspace)", parseDirectory);
}

function parseDirectory(text: string): string {
  if (statSync(text, { throwIfNoEntry: false })?.isDirectory() === true) return resolve(text);
  throw new UsageError(`${text} is not a directory`, { next: "create it first" });
}

function parseName(text: string): string {
  if (ID_TOKEN.test(text)) return text;
  throw new UsageError("--name must be 1 to 64 letters, digits, underscores or hyphens");
}

function directoriesOf({
  workspace = process.cwd(),
  personas = join(workspace, ".cotal", "agents"),
}: Directories): Required<Directories> {
  return { workspace, personas };
}

async function start({ options, out, target: getTarget }: Invocation<StartOptions>): Promise<void> {
  const target = getTarget();
  if (!isUserSpace(target)) throw noSignInError(target);
  const { state, space, server } = target;
  const { name = /[\w-]{1,64}/.exec(hostname())?.[0] ?? "manager", capacity, registerAt } = options;
  const url = exchangeUrl(loginOf(target));
  const data = launcherPaths(state).remoteManager(space, name);
  // Holds the ID from which the auth service derives the instance ID, so that a restart is the same instance.
  const idFile = join(data, "installation");
  const user = userCredentials(target, options.as ?? OWN_ACTOR);
  const manager = { name, installation: readOrCreateUid(idFile) };
  // Behind one HTTPS port, the exchange is the public one, which registers no managers.
  const isBehindProxy = isWebSocketAddress(server) && url !== undefined;
  const usesBroker = registerAt === undefined ? isBehindProxy : registerAt === "broker";
  const register = usesBroker
    ? registerThroughBroker(target, user, manager)
    : registerAsPerson(user, () => exchangeAt(target, registerAt ?? url), manager);
  // `exchange` is where agents sign in: the token exchange's URL, or the file in which a local space records it.
  const hosting = {
    ...directoriesOf(options),
    data,
    capacity,
    exchange: url ?? launcherPaths(state).exchangeFile(space),
  };
  try {
    await runManagerProcess({ name, register, settings: { space, server, hosting } }, out);
  } catch (thrown) {
    // A removed instance can never return, so the next start registers a new one.
    if (hasAuthorityEnded(toCotalError(thrown))) rmSync(idFile, { force: true });
    throw thrown;
  }
}

async function guest({ options, out }: Invocation<GuestOptions>, file = ""): Promise<void> {
  if (process.getuid?.() !== 0) {
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      "cannot give the agent its own user id: this is not running as root",
      "run the container as root",
    );
  }
  const data = resolve(options.data);
  const bootstrap = consumeBootstrapFile(file, data);
  const { space, server, exchange, environmentId: name } = bootstrap;
  const hosting = {
    ...directoriesOf(options),
    data,
    exchange,
    environment: name,
    capacity: 1,
    homes: join(data, "homes"),
  };
  await runManagerProcess(
    { name, register: registerAsEnvironment(bootstrap), settings: { space, server, hosting } },
    out,
  );
}

async function platform({ options, out, target }: Invocation<PlatformOptions>): Promise<void> {
  const { space, server } = target();
  const register = await registerAsPlatform(target(), options.predecessor);
  await runManagerProcess({ name: "platform", register, settings: { space, server } }, out);
}

async function ask({ options, out, target }: Invocation<object>, command: string, args: object): Promise<unknown> {
  addBuiltinEndpoint(EndpointName.Manager, REMOTE_CLUSTER);
  const credentials = await adminCredentials(target(), options, out, {});
  const reply = await withClient(target(), credentials, ({ call }) =>
    call(EndpointName.Manager, command, args, { deadlineMs: AUTHORITY_DEADLINE_MS }),
  );
  return reply.data;
}

function stateOf({ status }: RemoteManager): string {
  if (status === undefined) return "offline";
  return status.degraded === undefined ? "ready" : `degraded: ${oneLine(status.degraded)}`;
}

async function list(invocation: Invocation<object>): Promise<void> {
  const { out } = invocation;
  const { managers } = RemoteListAnswer.parse(await ask(invocation, "remote-list", {}));
  for (const manager of managers) out.item({ kind: "manager", ...manager });
  const rows = managers.map((manager) => {
    const { name, instanceId, owner, status } = manager;
    return [name, instanceId, owner, status ? `${status.agents}/${status.capacity}` : "-", stateOf(manager)];
  });
  out.lines(...tableWithHeader(["NAME", "ID", "OWNER", "AGENTS", "STATE"], rows));
  if (managers.length === 0) out.lines("No remote managers. Start one with cotal manager.");
}

async function remove(invocation: Invocation<object>, manager = ""): Promise<void> {
  const removed = RemoveAnswer.parse(await ask(invocation, "remote-remove", { manager }));
  invocation.out.item(
    { kind: "manager-removed", ...removed },
    `Removed ${manager} and ended ${plural(removed.agents.length, "agent")}.`,
  );
}
