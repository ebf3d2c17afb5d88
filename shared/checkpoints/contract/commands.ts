/** Contract of the provisioner commands that store endpoints' checkpoints and records. */
import { defineCluster } from "../../endpoints/contract/schema/declare.ts";
import { ApprovalsAnswer, ApprovalsArgs, CheckpointAnswer, CheckpointArgs } from "./shapes.ts";
import { RecordAnswer, RecordArgs } from "../../endpoints/contract/records.ts";

/** Each command has several operations, because every granted command makes a credential larger. */
export const StateCommand = { Checkpoint: "checkpoint", Approvals: "approvals", Record: "record" } as const;

const write = { class: "ephemeral", effect: "write" } as const;

export const STATE_CLUSTER = defineCluster({
  urn: "ai.cotal.state.v1",
  revision: 1,
  commands: [
    { name: StateCommand.Checkpoint, ...write, input: CheckpointArgs, output: CheckpointAnswer },
    { name: StateCommand.Approvals, ...write, input: ApprovalsArgs, output: ApprovalsAnswer },
    { name: StateCommand.Record, ...write, input: RecordArgs, output: RecordAnswer },
  ],
});
