/** `cotal space`: adds a space to a broker, or shows a space's settings. Other subcommands have their own files. */
import { existsSync } from "node:fs";
import { type Command, Option } from "commander";
import { TrustCommand, runTrust } from "../../../launcher/processes/trust-program.ts";
import { runningStack } from "../../../shared/local/stack-record.ts";
import { recordProject, spaceOfDirectory } from "../../../shared/local/project-spaces.ts";
import { findProject } from "../../../shared/local/project.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { assertHasLetterOrDigit } from "../../../shared/core/contract/channels.ts";
import { spaceToken } from "../../../shared/core/contract/subjects.ts";
import { AuthMode } from "../../../shared/core/contract/space-settings.ts";
import { storedAuthMode } from "../../../shared/identity/keys/space-file.ts";
import { argument } from "../../core/exit.ts";
import { adminCredentials } from "../../identity/identity.ts";
import { type CommandClient, withClient } from "../../core/connection/operator.ts";
import type { Output } from "../../core/output/output.ts";
import { type Invocation, handle } from "../../program.ts";
import { waitForSpace } from "../../core/connection/wait-for-space.ts";
import { type Target, locateSpace } from "../../core/connection/target.ts";
import { oneLine, table } from "../../core/output/text.ts";
import { addSpaceAdvice } from "../../../shared/core/keys/deployment.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { assertNoCaseVariant } from "../../../shared/identity/keys/space-case.ts";
import { registerSpaceInboxes } from "./space-inboxes.ts";
import { registerSpaceList } from "./space-list.ts";
import { registerSpaceRemove } from "./space-remove.ts";
import { registerRecreateStreams } from "./space-recreate-streams.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { provideVariables } from "../../core/connection/space-settings.ts";

type AddOptions = { readonly auth?: AuthMode; readonly open?: boolean };

export function registerSpace(program: Command): void {
  const space = program.command("space").description("Add, list, inspect or remove spaces.");
  const add = space
    .command("add <name>")
    .description("Add a space to the running broker.")
    .addOption(
      new Option("--auth <mode>", "authentication mode (default: that of the broker's first space)").choices(
        AuthMode.options,
      ),
    )
    .option("--open", "same as --auth open");
  handle<AddOptions>(add, addSpace);
  registerSpaceList(space);
  handle(space.command("show").description("Show the space's settings."), showSpace);
  registerSpaceInboxes(space);
  registerSpaceRemove(space);
  registerRecreateStreams(space);
}

async function addSpace({ options, out }: Invocation<AddOptions>, name = ""): Promise<void> {
  const space = argument(() => spaceToken(name));
  if (space !== name) {
    const message = `Using ${space} for ${oneLine(name)}: space names contain only letters, digits, _ and -`;
    out.notice({ kind: "notice", about: "renamed", message }, message);
  }
  const target = { ...locateSpace(options), space };
  assertNoCaseVariant(target.state, space);
  const auth = options.open === true ? "open" : (options.auth ?? target.auth ?? "user");
  // Without --auth, an existing space keeps its mode.
  const isNew = storedAuthMode(target.state, space) === undefined;
  if (isNew) argument(() => assertHasLetterOrDigit(name));
  const authField = options.auth === undefined && !isNew ? {} : { auth };
  assertCompatibleMode(target, auth);
  const advice = existsSync(trustPaths(target.state).operatorKey) ? undefined : addSpaceAdvice(target);
  if (advice !== undefined) throw notExecuted(ErrorCode.FailedPrecondition, "the broker runs in a container", advice);
  if (runningStack(target.state) === undefined && !target.hasExplicitServer) {
    throw notExecuted(ErrorCode.Unavailable, `no space is running in ${target.state}`, "start it with cotal up");
  }
  if (isNew) recordCurrentProject(target);
  const trustOptions = { state: target.state, space, server: target.server, ...authField };
  const reply = await runTrust(TrustCommand.Space, trustOptions);
  out.note(isNew ? `Created accounts and keys for ${space}.` : `Space ${space} already exists. Updated its accounts.`);
  if (isNew) provideVariables(out, target, { startsSpace: true });
  const settings = await waitForSpace(target);
  // On a cluster, the provisioner has only now created the streams.
  if (isObject(reply) && reply["hasUnrecordedStreams"] === true) await runTrust(TrustCommand.Space, trustOptions);
  printSettings(out, settings);
}

/** Makes the new space's agents work in the current project. Its commands still need `--space`. */
function recordCurrentProject({ state, space, server }: Target): void {
  const stack = runningStack(state);
  if (stack?.server !== server || stack.manager === undefined || stack.manager.workspace !== undefined) return;
  const project = findProject(".") ?? spaceOfDirectory(state, ".")?.record.directory;
  if (project !== undefined) recordProject(state, space, project, { isDefault: false });
}

/** Throws if this broker cannot host a space with the given auth mode. */
function assertCompatibleMode({ auth: brokerAuth, state }: Target, auth: AuthMode): void {
  const reject = (code: ErrorCode, message: string, next: string): never => {
    throw notExecuted(code, message, next);
  };
  if (brokerAuth === "open") {
    reject(
      ErrorCode.FailedPrecondition,
      "cannot add a space to an open broker: it has no accounts to isolate spaces",
      "start another open space with cotal up --open --space NAME --state DIR, or use an authenticated broker",
    );
  }
  if (auth === "user" && brokerAuth === "static") {
    reject(
      ErrorCode.FailedPrecondition,
      `cannot add a space with sign-in: the broker in ${state} was started with --auth static`,
      "start a separate broker with cotal up --auth user --state DIR --port N",
    );
  }
  if (auth === "open") {
    reject(
      ErrorCode.FailedPrecondition,
      `cannot add an open space: the broker in ${state} requires authentication`,
      "start a separate broker with cotal up --open --state DIR --port N",
    );
  }
}

async function showSpace({ options, out, target: getTarget }: Invocation<object>): Promise<void> {
  const target = getTarget();
  const credentials = await adminCredentials(target, options, out, {});
  printSettings(out, await withClient(target, credentials, ({ reads }) => reads.space()));
}

function printSettings(out: Output, { settings }: Awaited<ReturnType<CommandClient["reads"]["space"]>>): void {
  const { space, auth, replicas, groups, daemons, limits } = settings;
  out.item(
    { kind: "space", ...settings },
    ...table([
      ["space", space],
      ["auth", auth],
      ["replicas", String(replicas)],
      ["groups", String(groups)],
      ...Object.entries(daemons).map(([name, principal]) => [oneLine(name), oneLine(principal)]),
      ["limits", `${limits.agent.subs} subscriptions, ${limits.agent.payload} bytes per message`],
    ]),
  );
}
