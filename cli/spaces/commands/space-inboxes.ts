/** `cotal space inboxes`: shows or sets how many replicas the consumers of a cluster's inboxes have. */
import { type Command, Option } from "commander";
import { addBuiltinEndpoint } from "../../../shared/endpoints/client/builtin-digests.ts";
import type { CommandName } from "../../../shared/endpoints/contract/schema/declare.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { MANY_RAFT_GROUPS } from "../../../shared/spaces/cluster-health.ts";
import { InboxReplicasAnswer, RETENTION_CLUSTER } from "../../../shared/spaces/contract/retention.ts";
import { withClient } from "../../core/connection/operator.ts";
import { examples } from "../../core/output/help.ts";
import { oneLine, table } from "../../core/output/text.ts";
import { adminCredentials } from "../../identity/identity.ts";
import { type Invocation, handle } from "../../program.ts";

type Options = { readonly replicas?: "1" | "3" };

export function registerSpaceInboxes(space: Command): void {
  const replicas = new Option(
    "--replicas <n>",
    "1 allows thousands of online agents, but a lost broker can repeat acknowledged messages",
  );
  const command = space
    .command("inboxes")
    .description("Show or set how many brokers store each inbox's read position. Messages stay on three.")
    .addOption(replicas.choices(["1", "3"]))
    .addHelpText("after", examples("space inboxes", "space inboxes --replicas 1"));
  handle<Options>(command, showOrSet);
}

async function showOrSet({ options, out, target: getTarget }: Invocation<Options>): Promise<void> {
  const target = getTarget();
  const args = options.replicas === undefined ? {} : { replicas: Number(options.replicas) };
  const command: CommandName<typeof RETENTION_CLUSTER> = "inbox-replicas";
  addBuiltinEndpoint(EndpointName.Provisioner, RETENTION_CLUSTER);
  const answer = await withClient(target, await adminCredentials(target, options, out), (client) =>
    client.askBuiltin(EndpointName.Provisioner, command, args, InboxReplicasAnswer),
  );
  out.item({ kind: "inboxes", ...answer }, ...describe(answer));
  if (options.replicas === undefined) return;
  out.note("The auth service changes the consumers while every broker is up. Follow it with cotal space inboxes.");
  if (answer.replicas === 1) {
    out.note("When a broker is lost, recently acknowledged messages can arrive again.");
  } else if (answer.consumers.single >= MANY_RAFT_GROUPS) {
    out.note(`This adds up to ${answer.consumers.single} Raft groups, and fewer than ${MANY_RAFT_GROUPS} are advised.`);
  }
}

function describe({ replicas, consumers, byBroker }: InboxReplicasAnswer): string[] {
  const brokers = Object.keys(byBroker).toSorted();
  return [
    replicas === 1 ? "Setting: one replica for every inbox." : "Setting: three replicas, and one for a sleeping inbox.",
    ...table([
      ["consumers", "count"],
      ["with three replicas", String(consumers.replicated)],
      ["changing", String(consumers.changing)],
      ...brokers.map((broker) => [`only on ${oneLine(broker)}`, String(byBroker[broker])]),
    ]),
  ];
}
