/** Erases the approvals of managed agents. Their prompts show the tool calls that the agents wanted to make. */
import { CheckpointSpec } from "../../../shared/checkpoints/rows.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { leaderLast } from "../../../shared/core/broker/storage/leader.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import type { ApprovalEraseAnswer } from "../../../shared/spaces/contract/erasure.ts";
import type { CheckpointStore } from "../checkpoints/store.ts";
import { pruneCheckpoint } from "./checkpoints.ts";

export async function eraseApprovals(state: CheckpointStore, tokens: readonly string[]): Promise<ApprovalEraseAnswer> {
  const records = bucketOf(state, "records");
  const answer = { removed: 0, open: 0 };
  for (const token of tokens) {
    const key = recordKey("cp", { endpoint: EndpointName.Manager, token }, "spec");
    const entry = await leaderLast(state.store, records.stream, records.subject(key));
    const spec = entry && CheckpointSpec.safeParse(parseJson(entry.data)).data;
    if (entry === undefined || spec === undefined) continue;
    await pruneCheckpoint(state, entry, spec, Infinity);
    answer[(await records.read(key, CheckpointSpec)) === undefined ? "removed" : "open"] += 1;
  }
  return answer;
}
