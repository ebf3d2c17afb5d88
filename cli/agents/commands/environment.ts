/** `cotal environment`: runs an agent in a Docker container of its own. */
import { statSync } from "node:fs";
import { join, resolve } from "node:path";
import { type Command, Option } from "commander";
import { readPersonaFile } from "../../../shared/agents/files/persona-file.ts";
import { defaultAgentName } from "../../../shared/agents/files/persona.ts";
import { agentsOf } from "../../../shared/sdk/agents/agents.ts";
import { refOf } from "../../../shared/agents/client/agents.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { agentSessionOptions } from "../connect.ts";
import { exchangeUrl } from "../../../shared/local/sign-in/login-file.ts";
import { exchangeAt, loginOf } from "../../../shared/local/sign-in/sign-in.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { withSession } from "../../core/connection/session.ts";
import type { Target } from "../../core/connection/target.ts";
import { DOCKER_DEFAULTS, type DockerOptions, containerName, dockerProvider } from "../environments/docker.ts";
import { allowsPlaintext, assertPrivateBroker } from "../environments/exchange.ts";
import { type EnvironmentHost, createEnvironment, removeEnvironment } from "../environments/lifecycle.ts";
import { UsageError, argument } from "../../core/exit.ts";
import { lifetimeOption } from "../../core/json-argument.ts";
import { examples } from "../../core/output/help.ts";
import { oneLine, tableWithHeader } from "../../core/output/text.ts";
import { isoTimestamp } from "../../core/output/time.ts";
import { type Invocation, handle } from "../../program.ts";

type CreateOptions = Omit<DockerOptions, "network"> &
  Partial<Readonly<Record<"name" | "network" | "broker" | "exchange" | "registerAt", string>>> & {
    readonly ttl?: number;
  };

const DEFAULT_TTL_MS = 8 * 3_600_000;
const LOOPBACK_URL = /^\w+:\/\/(?:127\.|localhost:|\[::1\])/;

export function registerEnvironment(program: Command): void {
  const group = program
    .command("environment")
    .description("As the operator, run an agent in its own Docker container.");
  const creating = group
    .command("create <persona>")
    .description("Start a container with one agent, from a persona in .cotal/agents or the path of a persona file.")
    .addHelpText("after", examples("environment create reviewer --ttl 2h"))
    .option("--name <name>", "the agent's name (default: the persona's)")
    .option("--ttl <time>", "when the agent ends and its container stops (default: 8h)", lifetimeOption("--ttl"))
    .option("--image <image>", "an image built from Cotal's Dockerfile", DOCKER_DEFAULTS.image)
    .option("--workspace <dir>", "a directory to share with the agent (default: none)", parseDirectory)
    .option("--memory <size>", "the container's memory limit", DOCKER_DEFAULTS.memory)
    .option("--cpus <n>", "the container's CPU limit", DOCKER_DEFAULTS.cpus)
    .option("--network <name>", "Docker network (default: host for a broker on loopback, otherwise bridge)")
    .option("--broker <url>", "the broker's address in that network (default: the one that this command uses)")
    .option(
      "--exchange <url>",
      "the token exchange's address in that network (default: the one that this command uses)",
    )
    .addOption(
      new Option("--register-at <place>", "where its manager registers (default: exchange)").choices([
        "exchange",
        "broker",
      ]),
    );
  handle<CreateOptions>(creating, create);
  handle(group.command("list").description("List this space's containers."), list);
  handle(
    group.command("remove <id-or-agent>").description("End the agent, and delete its container and files."),
    remove,
  );
}

function parseDirectory(text: string): string {
  if (statSync(text, { throwIfNoEntry: false })?.isDirectory() === true) return resolve(text);
  throw new UsageError(`${text} is not a directory`, { next: "create it first" });
}

const providerOf = ({ state, space }: Target, options?: DockerOptions) => dockerProvider(`${space}@${state}`, options);

async function create(invocation: Invocation<CreateOptions>, given = ""): Promise<void> {
  const { options, out } = invocation;
  const { persona, warnings } = readPersonaFile(
    given.endsWith(".md") ? given : join(".cotal", "agents", `${given}.md`),
  );
  out.note(...warnings.map((warning) => `Warning: ${oneLine(warning)}`));
  const agent = argument(() => refOf({ name: options.name ?? defaultAgentName(persona.name) })).name;
  const unset = persona.env?.find((name) => !process.env[name]);
  if (unset !== undefined) throw new UsageError(`${unset} is not set, but the persona needs it`, { next: "export it" });
  const sessionOptions = await agentSessionOptions(invocation);
  const { target } = sessionOptions;
  const { broker: server = target.server, exchange = exchangeAt(target, exchangeUrl(loginOf(target))).url } = options;
  const plaintext = allowsPlaintext(exchange);
  const usesBroker = options.registerAt === "broker";
  if (usesBroker) assertPrivateBroker(server);
  const { network = LOOPBACK_URL.test(server) ? "host" : DOCKER_DEFAULTS.network, ttl: ttlMs = DEFAULT_TTL_MS } =
    options;
  if (network === "host") out.note("The container shares this machine's network, including its loopback ports.");
  const provider = providerOf(target, { ...options, network, broker: server });
  const { id, expires } = await withClient(target, operatorCredentials(target), ({ call }) =>
    withSession(sessionOptions, (session) => {
      const { space, principal } = session.me;
      const access = { space, server, exchange, plaintext, owner: principal.owner };
      return createEnvironment(
        { provider, call },
        { persona, agent, ttlMs, access, usesBroker },
        agentsOf(session).spawn,
      );
    }),
  );
  const item = { kind: "environment", id, agent, container: containerName(id), expires: isoTimestamp(expires * 1000) };
  out.item(item, `Started ${agent} in the container ${item.container}, until ${item.expires}.`);
}

async function list({ out, target }: Invocation<object>): Promise<void> {
  const all = (await providerOf(target()).list()).map((each) => ({
    ...each,
    expires: isoTimestamp(each.expires * 1000),
  }));
  for (const each of all) out.item({ kind: "environment", ...each, container: containerName(each.id) });
  const rows = all.map(({ id, agent, state, expires }) => [id, agent, state, expires]);
  if (rows.length === 0) out.note("No environments. Start one with cotal environment create.");
  else out.lines(...tableWithHeader(["ID", "AGENT", "STATE", "EXPIRES"], rows));
}

async function remove({ out, target }: Invocation<object>, wanted = ""): Promise<void> {
  const provider = providerOf(target());
  const [found, ...others] = (await provider.list()).filter(({ id, agent }) => id === wanted || agent === wanted);
  const next = "use an id from cotal environment list";
  if (found === undefined) throw notExecuted(ErrorCode.NotFound, `there is no environment ${wanted}`, next);
  if (others.length > 0) throw new UsageError(`several environments have an agent named ${wanted}`, { next });
  // Connects only for the call, so that the container is deleted even if the space is down.
  const call: EnvironmentHost["call"] = (...args) =>
    withClient(target(), operatorCredentials(target()), (client) => client.call(...args));
  await removeEnvironment({ provider, call }, found);
  out.item({ kind: "environment-removed", id: found.id }, `Removed ${found.id}.`);
}
