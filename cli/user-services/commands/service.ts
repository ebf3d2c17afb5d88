/** `cotal service`: lists and revokes user-owned services, and sets who may call them. */
import { Argument, type Command } from "commander";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { isNoRespondersError } from "../../../shared/endpoints/client/call-errors.ts";
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import { DESCRIBE } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { type ServicesWithHistory, servicesOf } from "../../../shared/user-services/client.ts";
import type { CallerGrant, ServiceCaller, ServiceStatus } from "../../../shared/user-services/contract/commands.ts";
import type { Revocation, ServiceChange } from "../../../shared/user-services/rows.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { collectList } from "../../core/exit.ts";
import { examples } from "../../core/output/help.ts";
import { oneLine, tableWithHeader } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";
import { endpointName } from "../../endpoints/commands/endpoints.ts";

const PROBES_AT_ONCE = 8;

type Options = {
  readonly operator?: boolean;
  readonly command?: string[];
  readonly name?: string;
  readonly passOn?: boolean;
  readonly history?: boolean;
};

export function registerService(program: Command): void {
  const group = program
    .command("service")
    .description("Manage the endpoints that you run with your own sign-in. Approve new ones with cotal approve.")
    .addHelpText("after", examples("service list", "service allow com.acme.notes reviewer --command search"));
  const add = (usage: string, description: string): Command =>
    group
      .command(usage)
      .description(description)
      .option("--operator", "use the operator's credential, for any owner's service");
  handle(add("list", "List your services, including those that await your approval."), list);
  handle(
    add("allow <endpoint> <actor>", "Let one of your actors, or OWNER.ACTOR, call a service.")
      .option("--command <names>", "only these commands (default: all)", collectList)
      .option("--pass-on", "let its workflow runs and agents call the service too (default for a new caller)")
      .option("--no-pass-on", "let only the actor itself call the service"),
    allow,
  );
  handle(
    add("pass-on <endpoint>", "Choose whether a caller's workflow runs and agents may call a service too.")
      .addArgument(new Argument("<choice>", "whether they may").choices(["on", "off"]))
      .argument("[actor]", "default: the callers for which you have not chosen"),
    choosePassOn,
  );
  handle(add("disallow <endpoint> <actor>", "Stop letting an actor call a service."), disallow);
  handle(
    add("callers <endpoint>", "List the actors that you let call a service.").option(
      "--history",
      "list every grant, including those that have ended",
    ),
    callers,
  );
  handle(
    add("revoke <endpoint>", "Disconnect a service and end its approval.").option(
      "--name <name>",
      "only this instance",
    ),
    revoke,
  );
}

/** `qualify` prefixes a bare actor name with the user's owner. With `--operator` it leaves the name as given. */
async function withServices<T>(
  { options, out, target: getTarget }: Invocation<Options>,
  run: (services: ServicesWithHistory, qualify: (actor: string) => string, call: Call) => Promise<T>,
): Promise<T> {
  const target = getTarget();
  const credentials = options.operator ? operatorCredentials(target) : await memberCredentials(target, options, out);
  return withClient(target, credentials, (client) =>
    run(
      servicesOf(client),
      (actor) => (actor.includes(".") || options.operator ? actor : `${client.me.owner}.${actor}`),
      client.call,
    ),
  );
}

/** `down` means that no instance answered. `problem` is any other failure, after which the state is not known. */
type Probed = { readonly down?: true; readonly problem?: { readonly code: string; readonly message: string } };

/** `ready` is only an instance's last report. One that was killed or disconnected could not report that. */
export async function probeService(call: Call, endpoint: string): Promise<Probed> {
  try {
    await call(endpoint, DESCRIBE, undefined);
    return {};
  } catch (thrown) {
    const { code, message } = toCotalError(thrown);
    const isUnanswered = isNoRespondersError(thrown) || code === ErrorCode.DeadlineExceeded;
    return isUnanswered ? { down: true } : { problem: { code, message } };
  }
}

export function stateText({
  state,
  approval,
  down,
  problem,
}: Pick<ServiceStatus, "state" | "approval"> & Probed): string {
  if (down) return "not answering";
  if (problem !== undefined) return oneLine(`unknown (${problem.code}: ${problem.message})`);
  return approval === undefined ? state : `${state} (cotal approve ${approval})`;
}

const changeText = (change: ServiceChange | undefined): string =>
  change === undefined ? "at an unknown time" : `${new Date(change.at).toISOString()} by ${change.by}`;

const REVOCATION_CAUSES: Readonly<Record<Revocation["cause"], string>> = {
  owner: "was revoked by its owner",
  operator: "was revoked by the operator",
  replaced: "was replaced by a later proposal",
};

function noteRevocations({ out }: Invocation<Options>, services: readonly ServiceStatus[]): void {
  for (const { endpoint, name, revocation } of services) {
    if (revocation === undefined) continue;
    out.note(`${endpoint} (${name}) ${REVOCATION_CAUSES[revocation.cause]}: ${changeText(revocation)}.`);
  }
}

async function list(invocation: Invocation<Options>): Promise<void> {
  const { out } = invocation;
  const found = await withServices(invocation, async (services, _qualify, call) =>
    mapConcurrent(await services.list(), PROBES_AT_ONCE, async (service) => ({
      ...service,
      ...(service.state === "ready" ? await probeService(call, service.endpoint) : {}),
    })),
  );
  for (const service of found) out.item({ kind: "service", ...service });
  const rows = found.map((service) => [
    service.endpoint,
    service.name,
    stateText(service),
    service.unattended === true ? `${service.host} (unattended)` : service.host,
    service.commands.join(", "),
    oneLine(service.claimReference ?? "-"),
  ]);
  if (rows.length === 0) out.note("No services. A program proposes one with the service option of hostEndpoint.");
  else out.lines(...tableWithHeader(["ENDPOINT", "NAME", "STATE", "HOST", "COMMANDS", "CLAIM"], rows));
  noteRevocations(invocation, found);
  if (found.some(({ down }) => down))
    out.note(
      "A service that is not answering has crashed, or its actor or owner was revoked. See its program's output.",
    );
}

async function allow(invocation: Invocation<Options>, endpoint = "", actor = ""): Promise<void> {
  const { options, out } = invocation;
  const caller = await withServices(invocation, (services, qualify) =>
    services.allow(endpointName(endpoint), qualify(actor), options.command, { passOn: options.passOn }),
  );
  out.item(
    { kind: "caller", endpoint, ...caller },
    `Allowed ${actor} to call ${endpoint}: ${caller.commands.join(", ")}.`,
  );
  if (caller.passOn === true)
    out.note("Its workflow runs and agents may call it too. To prevent that, add --no-pass-on.");
  if (caller.passOn === false) out.note("Its workflow runs and agents may not call it. To let them, add --pass-on.");
  out.note("If it is connected now, this applies when it reconnects.");
}

async function choosePassOn(
  invocation: Invocation<Options>,
  endpoint = "",
  choice = "",
  actor?: string,
): Promise<void> {
  const { out } = invocation;
  const changed = await withServices(invocation, (services, qualify) =>
    services.setPassOn(endpointName(endpoint), choice === "on", actor === undefined ? undefined : qualify(actor)),
  );
  for (const caller of changed) {
    const text = `The runs and agents of ${caller.id} ${caller.passOn === true ? "may" : "may not"} call ${endpoint}.`;
    out.item({ kind: "caller", endpoint, ...caller }, text);
  }
  if (changed.length === 0) out.note("Nothing changed, because no caller awaits a choice. Name an actor to change it.");
}

function disallow(invocation: Invocation<Options>, endpoint = "", actor = ""): Promise<void> {
  return withServices(invocation, async (services, qualify) => {
    const id = qualify(actor);
    await services.disallow(endpointName(endpoint), id);
    invocation.out.item(
      { kind: "caller", endpoint, id, commands: [] },
      `Removed ${actor} from the callers of ${endpoint}.`,
    );
  });
}

function passOnText({ passOn, needsChoice }: ServiceCaller): string {
  return `${passOn === true ? "on" : "off"}${needsChoice === true ? " (not chosen)" : ""}`;
}

const grantStateText = ({ cause, ended }: CallerGrant): string =>
  cause === undefined ? "active" : `${cause} ${changeText(ended)}`;

async function history(invocation: Invocation<Options>, endpoint: string): Promise<void> {
  const { out } = invocation;
  const grants = await withServices(invocation, (services) => services.history(endpointName(endpoint)));
  for (const grant of grants) out.item({ kind: "grant", endpoint, ...grant });
  const rows = grants.map((grant) => [
    grant.id,
    String(grant.number),
    grant.commands.join(", "),
    passOnText(grant),
    changeText(grant.granted),
    grantStateText(grant),
  ]);
  if (rows.length === 0) out.note(`No grants. Add one with cotal service allow ${endpoint} ACTOR.`);
  else out.lines(...tableWithHeader(["ACTOR", "GRANT", "COMMANDS", "PASS-ON", "GRANTED", "STATE"], rows));
  for (const [index, { id, uid, number }] of grants.entries()) {
    const isOldest = grants[index - 1]?.uid !== uid;
    if (isOldest && number > 1) out.note(`The history of ${id} no longer has the grants before number ${number}.`);
  }
}

async function callers(invocation: Invocation<Options>, endpoint = ""): Promise<void> {
  const { options, out } = invocation;
  if (options.history === true) return history(invocation, endpoint);
  const found = await withServices(invocation, (services) => services.callers(endpointName(endpoint)));
  for (const caller of found) out.item({ kind: "caller", endpoint, ...caller });
  const rows = found.map((caller) => [caller.id, caller.commands.join(", "), passOnText(caller)]);
  if (rows.length === 0) out.note(`No callers. Add one with cotal service allow ${endpoint} ACTOR.`);
  else out.lines(...tableWithHeader(["ACTOR", "COMMANDS", "PASS-ON"], rows));
}

async function revoke(invocation: Invocation<Options>, endpoint = ""): Promise<void> {
  const { options, out } = invocation;
  const ended = await withServices(invocation, (services) => services.revoke(endpointName(endpoint), options.name));
  for (const service of ended) out.item({ kind: "service", ...service });
  out.lines(`Revoked ${endpoint} (${[...new Set(ended.map(({ name }) => name))].join(", ")}).`);
  noteRevocations(invocation, ended);
}
