/**
 * The checks run by `cotal doctor`.
 *
 * Invariants
 * 1. A check that fails or cannot run produces a finding and does not stop the others.
 * 2. Every finding says what to do.
 * 3. Only a check that ran to its end is listed as checked.
 * 4. The broker is checked first. While it has a fault, a daemon's silence is not blamed on that daemon.
 */
import { existsSync } from "node:fs";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, isUnreachable } from "../../../shared/core/contract/errors.ts";
import type { Credentials } from "../../../shared/identity/client/identity.ts";
import { protocolFindings } from "../../../shared/spaces/protocol-findings.ts";
import { CheckAnswer, type Finding } from "../../../shared/spaces/contract/provisioner-shapes.ts";
import { readCredsFile } from "../../../shared/identity/keys/creds.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { brokerVersion, findBroker } from "../../../launcher/broker/binary.ts";
import { type ChildStatus, stackStatus } from "../../../launcher/stack/control.ts";
import { TrustCommand, runTrust } from "../../../launcher/processes/trust-program.ts";
import { toDisplayError } from "../../core/output/system-errors.ts";
import { frozenGateFindings } from "../../identity/doctor.ts";
import { type CommandClient, operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { notRunningError, withConnectAdvice, operatorRenewalAdvice } from "../../core/connection/connect.ts";
import { SECRETS_CHECK, lostSecretFindings } from "../../identity/lost-secrets.ts";
import { actorCredentials, actorSecretFile } from "../../identity/actor-secret.ts";
import { readLogin } from "../../../shared/local/sign-in/login-file.ts";
import { type Note, serverFindings, serverNotes, versionNotes } from "./server-findings.ts";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import { RESTRICT_SIGN_IN_ADVICE } from "../../../shared/identity/contract/exchange.ts";
import { fetchSignInSettings } from "../../identity/oidc/select-provider.ts";
import {
  OWN_ACTOR,
  exchangeAt,
  exchangeOnce,
  isUserSpace,
  checkLocalExchange,
  userCredentials,
} from "../../../shared/local/sign-in/sign-in.ts";
import type { Target } from "../../core/connection/target.ts";
import type { Status } from "../../../launcher/container/status.ts";
import { readComposeStatus, statusFindings } from "./compose-services.ts";
import { type OptionalDaemon, isLaunched, withCoreDaemon, withDaemon, withEdgeAdvice } from "./silent-daemons.ts";
import { LOST_CALLS_CHECK, lostCallFindings } from "../../endpoints/doctor.ts";
import { servingFindings } from "../../serving/doctor.ts";
import { passOnNotes, unattendedNotes } from "../../user-services/doctor.ts";
import { managerFindings } from "../../agents/doctor/managers.ts";
import { type OwnAgents, checkOwnAgents } from "../../agents/doctor/own-agents.ts";
import type { Output } from "../../core/output/output.ts";
import { runFindings, workflowFindings } from "../../workflows/doctor.ts";
import { PUBLICATIONS_CHECK, publicationFindings } from "../../a2a/doctor.ts";
import { notificationFindings, triggerFindings } from "../../webhooks/doctor.ts";
import { readTriggers } from "../../webhooks/triggers/store.ts";
import { isRenewalOverdue } from "../../../shared/core/keys/lifetimes.ts";
import { deploymentOf } from "../../../shared/core/keys/deployment.ts";
import { FILES_CHECK, fileFindings } from "../../messaging/doctor.ts";
import { REQUESTS_CHECK, type RequestCheck, checkRequests } from "../../requests/doctor.ts";
import type { RequestHealth } from "../../../shared/requests/contract/health.ts";
import type { CheckName } from "./check-list.ts";
import { BUILDS_CHECK, buildFindings } from "./mixed-builds.ts";
import { ROLLOUT_CHECK, rolloutFindings } from "./unfinished-rollout.ts";
import { WEBSOCKET_CHECK, websocketFindings } from "./websocket.ts";
import { BROKER_CHECK, type BrokerFaults, findBrokerFaults } from "./broker-faults.ts";
import { stateCopyNotes } from "./state-copies.ts";

export type Diagnosis = {
  readonly findings: readonly Finding[];
  readonly notes?: readonly Note[];
  readonly checked: readonly string[];
  /** The checks that need the operator's credential, if other credentials were given. */
  readonly skipped?: readonly CheckName[];
  readonly requests?: RequestHealth | undefined;
  readonly capacity?: Status["capacity"];
};

type DiagnoseOptions = {
  readonly credentials?: Credentials | undefined;
  readonly out?: Output;
  readonly everyService?: boolean;
};

type Results = readonly (Finding | Note)[];
/** A condition under which a check applies. `diagnose` defines each. */
type Need = "broker" | "launcher" | "compose" | "unlaunched" | "auth" | "sign-in" | "operator" | "user";
/** `run` returns undefined if it finds that the check does not apply. */
type Check = {
  readonly name: CheckName;
  readonly needs: readonly Need[];
  readonly run: (target: Target) => Promise<Results | undefined>;
};

/** The report of both `cotal doctor` and the console. Without `credentials`, it is the operator's. */
export function diagnoseEverything(target: Target, out: Output, credentials?: Credentials): Promise<Diagnosis> {
  // Also check this machine's processes, unless the user named a server.
  return diagnose(target, !target.hasExplicitServer, { credentials, out, everyService: true });
}

/**
 * Runs all applicable checks. `local` adds the checks of this machine's processes. The space is queried with the given
 * credentials, or else with the operator's. The `probe` profile, which allows only the space's checks, is enough.
 * With `out`, it also signs in as the user, to check their agents and personas. `everyService` adds the services that a
 * restore does not need.
 */
export async function diagnose(
  target: Target,
  local: boolean,
  { credentials, out, everyService = false }: DiagnoseOptions = {},
): Promise<Diagnosis> {
  let own: OwnAgents | undefined;
  const checkOwn = out && (async (): Promise<OwnAgents> => (own = await checkAgentsAsAnyone(target, out, credentials)));
  const deployment = deploymentOf(target.state);
  const hasLauncher = local && deployment === "local";
  const broker = await checkBroker(target, hasLauncher);
  const brokerFindings = broker?.findings ?? [];
  const hasBrokerFault = brokerFindings.length > 0;
  const has: Record<Need, boolean> = {
    broker: broker?.stopsSpace !== true,
    launcher: hasLauncher,
    compose: everyService && deployment === "compose",
    unlaunched: everyService && !hasLauncher && !isLaunched(target),
    auth: target.auth !== "open",
    "sign-in": isUserSpace(target),
    operator: credentials === undefined,
    user: credentials?.kind === "user",
  };
  const managers = (client: CommandClient): Promise<Results> =>
    managerFindings(client, has["sign-in"] ? checkOwn : undefined);
  const signIn: Check["run"] = (at) =>
    checkSignIn(at, credentials).catch((thrown) => Promise.reject(withEdgeAdvice(at, thrown)));
  let spaceResults: Promise<Results> | undefined;
  const checkSpaceOnce = async (): Promise<Results> =>
    (spaceResults ??= checkSpace(target, credentials ?? operatorCredentials(target)));
  let status: Status | undefined;
  let statusAnswer: Promise<Status> | undefined;
  const readStatusOnce = async (): Promise<Status> => (status = await (statusAnswer ??= readComposeStatus(target)));
  let requests: RequestCheck | undefined;
  const requestResults = async (client: CommandClient): Promise<Results> =>
    (requests = await checkRequests(client)).results;
  const all: readonly Check[] = [
    { name: "broker binary", needs: ["launcher"], run: checkBinary },
    { name: "daemons", needs: ["launcher"], run: checkProcesses },
    { name: "containers", needs: ["compose"], run: async (at) => statusFindings(at, await readStatusOnce()) },
    {
      name: "delivery",
      needs: ["broker", "unlaunched"],
      run: (at) => checkDelivery(at, credentials ?? operatorCredentials(at)),
    },
    { name: ROLLOUT_CHECK, needs: ["compose"], run: async ({ state }) => rolloutFindings(state) },
    { name: BUILDS_CHECK, needs: ["compose"], run: async () => buildFindings((await readStatusOnce()).builds) },
    { name: "broker limits", needs: ["auth"], run: (at) => checkServers(at, hasBrokerFault) },
    { name: "operator credential", needs: ["auth"], run: checkOperatorCredential },
    { name: "sign-in", needs: ["broker", "sign-in"], run: signIn },
    {
      name: WEBSOCKET_CHECK,
      needs: ["sign-in"],
      run: async (at) => (everyService ? websocketFindings(at) : undefined),
    },
    {
      name: "lifecycles",
      needs: ["broker", "sign-in", "operator"],
      run: (at) => checkLifecycles(at, broker?.isServerMissing === true),
    },
    {
      name: SECRETS_CHECK,
      needs: ["broker", "sign-in", "operator"],
      run: async (at) => (everyService ? checkSecrets(at) : undefined),
    },
    {
      name: "workflows",
      needs: ["broker", "auth", "operator"],
      run: viaDaemon("workflow", everyService ? workflowFindings : runFindings),
    },
    { name: "agents", needs: ["broker", "auth", "operator"], run: viaDaemon("manager", managers) },
    { name: "agents", needs: ["broker", "sign-in", "user"], run: async () => (await checkOwn?.())?.findings },
    { name: "space", needs: ["broker"], run: checkSpaceOnce },
    {
      name: "service callers",
      needs: ["broker", "sign-in", "operator"],
      // If the provisioner does not answer, the check above reports that.
      run: async (at) =>
        everyService
          ? checkSpaceOnce().then(
              async () => [...(await passOnNotes(at)), ...(await unattendedNotes(at))],
              () => undefined,
            )
          : undefined,
    },
    {
      name: LOST_CALLS_CHECK,
      needs: ["broker", "operator"],
      run: (at) => withClient(at, operatorCredentials(at), lostCallFindings),
    },
    {
      name: FILES_CHECK,
      needs: ["broker", "operator"],
      run: async (at) => (everyService ? withClient(at, operatorCredentials(at), fileFindings) : undefined),
    },
    {
      name: REQUESTS_CHECK,
      needs: ["broker", "operator"],
      run: async (at) => (everyService ? withClient(at, operatorCredentials(at), requestResults) : undefined),
    },
    {
      name: "notifications",
      needs: ["sign-in"],
      run: async (at) => (everyService ? notificationFindings(at) : undefined),
    },
    {
      name: "triggers",
      needs: ["broker", "sign-in"],
      run: async (at) => (everyService ? triggerFindings(at) : undefined),
    },
    {
      name: PUBLICATIONS_CHECK,
      needs: ["broker", "sign-in", "operator"],
      run: async (at) => (everyService ? publicationFindings(at) : undefined),
    },
    { name: "serving", needs: ["broker", "auth", "operator"], run: viaDaemon("serving", servingFindings) },
  ];
  const checks = all.filter(({ needs }) => needs.every((need) => has[need]));
  const results = await Promise.all(checks.map((entry) => runCheck(entry, target, hasBrokerFault)));
  const unique = deduplicate([...brokerFindings, ...results.flatMap(({ found }) => found)]);
  const sawOwn = own?.agents !== undefined;
  const isComplete = ({ name, needs }: Check): boolean =>
    name === REQUESTS_CHECK ? requests?.health !== undefined : !needs.includes("user") || sawOwn;
  const ran = checks.filter((check, index) => results[index]?.ran && isComplete(check));
  const isForOperator = ({ name, needs }: Check): boolean =>
    needs.every((need) => need === "operator" || has[need]) && !checks.some((check) => check.name === name);
  return {
    findings: unique.filter((result) => result.level !== "note"),
    notes: unique.filter((result) => result.level === "note"),
    capacity: status?.capacity,
    requests: requests?.health,
    skipped: all.filter(isForOperator).map(({ name }) => name),
    checked: [
      ...(broker?.ran === true ? [BROKER_CHECK] : []),
      ...ran.map(({ name }) => name),
      ...(sawOwn ? ["personas"] : []),
    ],
  };
}

async function checkBroker(
  target: Target,
  hasLauncher: boolean,
): Promise<(BrokerFaults & { ran: boolean }) | undefined> {
  // The check of the launcher's processes reports a local space that is not running.
  if (hasLauncher && !isLaunched(target)) return undefined;
  try {
    const faults = await findBrokerFaults(target);
    return faults && { ...faults, ran: true };
  } catch (thrown) {
    // Any other error concerns the operator's credential, and is reported by the checks that use it.
    if (!isUnreachable(thrown)) return undefined;
    return { findings: [asFinding(BROKER_CHECK, thrown)], stopsSpace: true, ran: false };
  }
}

/** In a team's deployment nobody is signed in beside the operator, but a trigger's actor can check the personas too. */
async function checkAgentsAsAnyone(target: Target, out: Output, credentials?: Credentials): Promise<OwnAgents> {
  const own = await checkOwnAgents({ target, out, credentials: credentials ?? userCredentials(target, OWN_ACTOR) });
  if (own.agents !== undefined || credentials !== undefined) return own;
  const trigger = readTriggers(target).find(({ actor }) => existsSync(actorSecretFile(target, actor)));
  return trigger === undefined
    ? own
    : checkOwnAgents({ target, out, credentials: actorCredentials(target, trigger.actor) });
}

function viaDaemon(daemon: OptionalDaemon, check: (client: CommandClient) => Promise<Results>): Check["run"] {
  return (at) =>
    withClient(at, operatorCredentials(at), (client) => withDaemon(at, client, daemon, () => check(client)));
}

async function runCheck(
  { name, needs, run }: Check,
  target: Target,
  hasBrokerFault: boolean,
): Promise<{ found: Results; ran: boolean }> {
  try {
    const found = await run(target);
    return { found: found ?? [], ran: found !== undefined };
  } catch (thrown) {
    if (hasBrokerFault && needs.includes("broker") && isUnreachable(thrown)) {
      const next = "the broker's fault can cause this, so repair that first, and then check again";
      return { found: [{ ...asFinding(name, thrown), next }], ran: false };
    }
    if (needs.includes("operator") && isCode(thrown, ErrorCode.PermissionDenied))
      return { found: [{ ...asFinding(name, thrown), next: operatorRenewalAdvice(target) }], ran: false };
    return { found: [asFinding(name, thrown)], ran: false };
  }
}

export function asFinding(check: string, thrown: unknown): Finding {
  const { message, next } = toDisplayError(thrown);
  return { check, level: "error", message, next: next ?? "read the log of the service that it names" };
}

/** Several checks report an unreachable broker with the same message. Keep only the first. */
function deduplicate(findings: Results): Results {
  const seen = new Set<string>();
  return findings.filter(({ message }) => {
    if (seen.has(message)) return false;
    seen.add(message);
    return true;
  });
}

const checkLifecycles = (at: Target, isServerMissing: boolean): Promise<readonly Finding[]> =>
  withClient(at, operatorCredentials(at), (client) =>
    withCoreDaemon(at, "auth", () => frozenGateFindings(client, isServerMissing)),
  );

const checkSecrets = (at: Target): Promise<readonly Finding[]> =>
  withClient(at, operatorCredentials(at), (client) => withCoreDaemon(at, "auth", () => lostSecretFindings(client)));

async function checkBinary(): Promise<Results> {
  return versionNotes(await brokerVersion(findBroker(process.env)));
}

async function checkProcesses({ state }: Target): Promise<Results> {
  const status = await stackStatus(state);
  switch (status.kind) {
    case "none":
      return [asFinding("daemons", notRunningError(state))];
    case "crashed":
      return [
        {
          check: "launcher",
          level: "error",
          message: `the launcher (process ${status.record.launcher.pid}) was killed${leftoverSuffix(status.left.map(({ name }) => name))}`,
          next: "run cotal up, which stops leftover processes and restarts the space",
        },
      ];
    case "running":
      return [...status.children.flatMap((child) => childFindings(state, child)), ...stateCopyNotes(state)];
  }
}

function leftoverSuffix(names: readonly string[]): string {
  return names.length === 0 ? "" : ` and left its ${names.join(" and ")} running`;
}

function childFindings(state: string, { name, health, failing, restarts }: ChildStatus): Finding[] {
  const log = `${state}/logs/${name}.log`;
  switch (health) {
    case "ok":
      return [];
    case "down": {
      const message = `${name} is not running${restarts === 0 ? "" : ` (restarted ${restarts} times)`}`;
      return [
        {
          check: name,
          level: "error",
          message,
          next: `the launcher restarts it automatically; if this persists, check ${log}`,
        },
      ];
    }
    case "silent": {
      const message = `${name} is running but not responding`;
      return [
        {
          check: name,
          level: "error",
          message,
          next: `check ${log}; if this persists, restart with cotal down and cotal up`,
        },
      ];
    }
    case "failing":
      return failing.map((check) => ({
        check: `${name} ${check.name}`,
        level: "error" as const,
        message: check.detail,
        next: check.next,
      }));
  }
}

/** Checks the version, limits and disk use of every NATS server. */
async function checkServers(target: Target, isFaultReported: boolean): Promise<Results | undefined> {
  const { state, server } = target;
  if (!existsSync(trustPaths(state).operatorKey)) return undefined;
  const report = await withConnectAdvice(target, () => runTrust(TrustCommand.Servers, { state, server }));
  const findings = serverFindings(report).filter(({ check }) => !isFaultReported || check !== BROKER_CHECK);
  return [...findings, ...serverNotes(report)];
}

async function checkOperatorCredential({ state, space: name }: Target): Promise<readonly Finding[] | undefined> {
  const file = trustPaths(state).operatorCreds(name);
  if (!existsSync(file)) return undefined;
  const { expires } = readCredsFile(file).view;
  const secondsLeft = expires === undefined ? Number.POSITIVE_INFINITY : expires - Date.now() / 1000;
  if (!isRenewalOverdue(secondsLeft)) return [];
  const days = Math.floor(secondsLeft / 86_400);
  const message =
    secondsLeft <= 0 ? "the operator's credential has expired" : `the operator's credential expires in ${days} days`;
  const level = secondsLeft <= 0 ? "error" : "warning";
  return [
    {
      check: "operator credential",
      level,
      message,
      next: operatorRenewalAdvice({ state, space: name }),
    },
  ];
}

/** Tests sign-in at the exchange, which gives a reason for a rejection where the broker does not. */
async function checkSignIn(target: Target, credentials?: Credentials): Promise<readonly Finding[]> {
  if (credentials?.kind === "user") await exchangeOnce(target, credentials.actor);
  // `out` means that the user has signed out, so there is no sign-in to test.
  else if (readLogin(target)?.kind !== "out") await checkLocalExchange(target);
  // The sign-in policy can be checked only if the loopback exchange has written its address on this machine.
  if (!existsSync(launcherPaths(target.state).exchangeFile(target.space))) return [];
  const { issuer, unrestricted } = await fetchSignInSettings(exchangeAt(target, undefined));
  if (unrestricted !== true) return [];
  const message = `anyone with an account at ${issuer} can join this space, and read and post in its default channels`;
  return [{ check: "sign-in policy", level: "warning", message, next: RESTRICT_SIGN_IN_ADVICE }];
}

/** Returns undefined for a credential that may not list channels, such as one with the `probe` profile. */
function checkDelivery(target: Target, credentials: Credentials): Promise<Results | undefined> {
  return withClient(target, credentials, async ({ reads }) => {
    try {
      await withCoreDaemon(target, "delivery", () => reads.channels());
      return [];
    } catch (thrown) {
      if (isCode(thrown, ErrorCode.PermissionDenied)) return undefined;
      throw thrown;
    }
  });
}

/** Long enough for a large space. A hung provisioner is also reported by `checkProcesses`. */
const CHECK_MS = 8000;

/** Runs the provisioner's checks: stream configuration, consumers, protocol versions and clock skew. */
async function checkSpace(target: Target, credentials: Credentials): Promise<readonly Finding[]> {
  if (credentials.kind === "user") {
    // A signed-in user cannot run the provisioner's checks, so test only the connection and the protocol versions.
    return withClient(target, credentials, async ({ reads, endpoints }) => {
      await reads.space();
      return protocolFindings(await endpoints.endpoints());
    });
  }
  const reply = await withClient(target, credentials, (client) =>
    withCoreDaemon(target, "provisioner", () => client.ask("check", {}, CheckAnswer, CHECK_MS)),
  );
  return reply.findings;
}
