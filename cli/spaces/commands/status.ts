/** `cotal status`: shows the health of the local broker and services. */
import type { Command } from "commander";
import { type ChildStatus, type StackStatus, stackStatus } from "../../../launcher/stack/control.ts";
import { type StackRecord, stateOfSpace } from "../../../shared/local/stack-record.ts";
import { knownSpaces } from "../../../shared/local/state-folder.ts";
import { projectOf, spaceOfDirectory } from "../../../shared/local/project-spaces.ts";
import type { AuthMode } from "../../../shared/core/contract/space-settings.ts";
import { ProbedService } from "../../../shared/core/contract/subjects.ts";
import type { LivenessGrade, ResponderState } from "../../../shared/messaging/contract/liveness.ts";
import { Exit } from "../../core/exit.ts";
import type { Item, Output } from "../../core/output/output.ts";
import { serviceLiveness } from "../doctor/service-liveness.ts";
import { type Invocation, handle } from "../../program.ts";
import { listProjects, projectTable } from "../../core/connection/project-notices.ts";
import { stateOf } from "../../core/connection/target.ts";
import { oneLine, table } from "../../core/output/text.ts";
import { deploymentOf } from "../../../shared/core/keys/deployment.ts";

const AUTH_WARNINGS: Readonly<Partial<Record<AuthMode, string>>> = {
  open: " (identities are not verified)",
  user: " (development issuer: anyone who can read the state directory is treated as the only user)",
};

/** Text for each result of probing the delivery service. An unanswered probe never counts as healthy (§6.1). */
const DELIVERY_TEXT: Readonly<Record<ResponderState, string>> = {
  bound: "available",
  unbound: "unavailable; role requests are queued",
  stale: "failing over to another instance",
  unknown: "unknown; the probe got no answer",
};

export function registerStatus(program: Command): void {
  handle(program.command("status").description("Show the health of the local broker and services."), status);
}

async function status({ options, out }: Invocation<object>): Promise<Exit> {
  const state = stateOf(options);
  const launcher = inCurrentSpace(state, await stackStatus(state));
  const delivery = await probeDelivery(state, launcher);
  const projects = listProjects(state);
  out.item(
    { ...toJson(state, launcher, delivery), ...(projects.length === 0 ? {} : { projects }) },
    ...toLines(out, state, launcher, delivery),
    ...(projects.length === 0 ? [] : ["", "Spaces and their projects:", ...projectTable(projects)]),
  );
  if (launcher.kind !== "running") return Exit.Unreachable;
  return launcher.children.every(({ health }) => health === "ok") ? Exit.Done : Exit.Refused;
}

/** The launcher's record names the space that it was started for, which may be another project's. */
function inCurrentSpace(state: string, launcher: StackStatus): StackStatus {
  if (launcher.kind !== "running") return launcher;
  const { auth, space: started } = launcher.record;
  const isRemoved = auth !== "open" && !knownSpaces(state).includes(started);
  if (!isRemoved && projectOf(state, started)?.isDefault !== true) return launcher;
  const space = spaceOfDirectory(state, ".")?.space ?? launcher.record.space;
  return { ...launcher, record: { ...launcher.record, space } };
}

/** Asks whether the delivery service responds. Skipped in an open space, which has no durable delivery. */
async function probeDelivery(state: string, launcher: StackStatus): Promise<LivenessGrade | undefined> {
  if (launcher.kind !== "running" || launcher.record.auth === "open" || launcher.record.phase !== "ready")
    return undefined;
  const { space, server } = launcher.record;
  if (stateOfSpace(launcher.record, space) !== "awake") return undefined;
  return serviceLiveness({ state, space, server }, ProbedService.Delivery);
}

function toJson(state: string, launcher: StackStatus, delivery: LivenessGrade | undefined): Item {
  if (launcher.kind === "none") return { kind: "status", running: false, state };
  const { server, port, space, auth, phase, startedAt, brokerVersion, standby, daemonsSleep } = launcher.record;
  const details = { state, server, port, space, auth, startedAt, brokerVersion };
  if (launcher.kind === "crashed") {
    const orphans = launcher.left.map(({ name, process }) => ({ name, pid: process.pid }));
    return { kind: "status", running: false, crashed: true, ...details, left: orphans };
  }
  const liveness = delivery === undefined ? {} : { planes: { delivery } };
  const { sleeping = [], opening = [] } = launcher.record;
  const known = knownSpaces(state);
  const notServed = {
    ...(sleeping.length > 0 && { sleeping: sleeping.filter((name) => known.includes(name)) }),
    ...(opening.length > 0 && { opening }),
    ...(daemonsSleep === true && { daemonsSleep }),
  };
  const parts = launcher.children;
  return { kind: "status", running: true, phase, ...details, parts, standby, ...notServed, ...liveness };
}

function toLines(out: Output, state: string, launcher: StackStatus, delivery: LivenessGrade | undefined): string[] {
  if (launcher.kind === "none" && deploymentOf(state) !== "local")
    return ["This space runs in containers, which cotal status does not cover.", "Check it with cotal doctor."];
  if (launcher.kind === "none") return [`No space is running in ${state}.`, "Start one with cotal up."];
  const { server, space, auth, phase, startedAt, brokerVersion } = launcher.record;
  if (launcher.kind === "crashed") {
    const orphans = launcher.left.map(({ name, process }) => `${name} (process ${process.pid})`).join(", ");
    return [
      `The launcher in ${state} was killed.${orphans === "" ? "" : ` Still running: ${orphans}.`}`,
      "Restart it with cotal up, or clean up with cotal down.",
    ];
  }
  const summary = table([
    ["space", `${space}${spaceRemark(state, launcher.record)}`],
    ["phase", phase],
    ["address", server],
    ["auth", `${auth}${AUTH_WARNINGS[auth] ?? ""}`],
    ["state", state],
    ["broker", `nats-server ${brokerVersion}`],
    ["since", startedAt],
  ]);
  const processes = launcher.children.map(({ name, health, pid, restarts }) => [
    name,
    out.style(health === "ok" ? "green" : "red", health),
    pid === 0 ? "" : `process ${pid}`,
    restarts === 0 ? "" : `restarts ${restarts}`,
  ]);
  const { daemons = [], daemonsSleep } = launcher.record;
  if (daemonsSleep === true)
    for (const name of daemons) processes.push([name, "sleeping", "starts when a space is used"]);
  for (const name of launcher.record.standby ?? []) processes.push([name, "standby", "starts when it is first used"]);
  const liveness = delivery === undefined ? [] : ["", `Message delivery: ${DELIVERY_TEXT[delivery.responder]}`];
  return [...summary, "", ...table(processes), ...launcher.children.flatMap(failingCheckLines), ...liveness];
}

function spaceRemark(state: string, record: StackRecord): string {
  const isRemoved = record.phase === "ready" && record.auth !== "open" && !knownSpaces(state).includes(record.space);
  if (isRemoved) return " (does not exist; see cotal space list)";
  const remarks = { awake: "", opening: " (opening)", sleeping: " (sleeping; it wakes when it is used)" };
  return remarks[stateOfSpace(record, record.space)];
}

function failingCheckLines({ name, failing: checks }: ChildStatus): string[] {
  return checks.map((check) => `  ${name} ${check.name}: ${oneLine(check.detail)}; ${oneLine(check.next)}`);
}
