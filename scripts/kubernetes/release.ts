/** The release that the manual installs, and the manual's commands. */
import assert from "node:assert/strict";
import { Exit } from "../../cli/core/exit.ts";
import { blockWith, commandsOf } from "../../test/support/programs/documented.ts";
import { eventually, shell } from "./shell.ts";

export type Item = Readonly<Record<string, unknown>>;

type Pod = {
  readonly metadata: { name: string; labels: Record<string, string> };
  readonly status: { containerStatuses?: readonly { ready: boolean; restartCount: number }[] };
};

export const KUBECTL = "kubectl -n cotal";
export const COTAL = `${KUBECTL} exec cotal-trust-0 -- cotal`;

/** Returns the commands of the code block that contains the text. */
export const documented = (text: string): string[] => commandsOf(blockWith("operate/kubernetes.md", text));

const parseLines = (text: string): Item[] =>
  text.split("\n").flatMap((line) => (line === "" ? [] : (JSON.parse(line) as Item)));

/** Runs the CLI in the trust pod. */
export const cotal = async (args: string): Promise<Item[]> => parseLines(await shell(`${COTAL} ${args} --json`));

export const findings = async (): Promise<Item[]> =>
  parseLines(await shell(`${COTAL} doctor --json || [ $? = ${Exit.Findings} ]`));

export const pods = async (): Promise<readonly Pod[]> =>
  (JSON.parse(await shell(`${KUBECTL} get pods -o json`)) as { items: Pod[] }).items;

export async function assertAllReady(): Promise<void> {
  const ready = (await pods()).filter(({ status }) => status.containerStatuses?.every((one) => one.ready));
  assert.equal(
    ready.map(({ metadata }) => metadata.labels["app.kubernetes.io/component"]).join(" "),
    "a2a auth-edge auth-plane broker broker broker console delivery manager provisioner serving trust workflow",
  );
}

export async function assertHealthy(): Promise<void> {
  await eventually(assertAllReady);
  const checked = /^No problems found\. Checked: broker servers, delivery, .*workflows, agents, .*serving/m;
  await eventually(async () => assert.match(await shell(`${COTAL} doctor`), checked));
}

export async function printState(): Promise<void> {
  const commands = [
    `${KUBECTL} get pods,pvc`,
    `${KUBECTL} get events --field-selector type=Warning | tail -n 30`,
    `${KUBECTL} logs -l app.kubernetes.io/name=cotal --all-containers --prefix --ignore-errors --tail 15`,
  ];
  console.error(await shell(commands.map((command) => `${command} || true`).join("\n")));
}
