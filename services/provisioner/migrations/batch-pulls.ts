/** Releases up to 0.2.0 limited members' durables to one message per pull, which standard clients exceed by default. */
import { apiRequest } from "../../../shared/core/broker/api.ts";
import { MAX_ROLE_BATCH } from "../../../shared/core/broker/consumers/durables.ts";
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import { ApiCode } from "../../../shared/core/broker/errors.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import type { MigrationContext } from "./context.ts";

/** Changes no consumer's position. */
export async function allowBatchPulls({ store, names }: MigrationContext, onItem: () => void): Promise<void> {
  for (const stream of [names.dm, names.dlv, names.task]) {
    for await (const { name, config } of consumersOf(store, stream)) {
      if (config["max_batch"] === 1) {
        const subject = jsApi.consumerCreateFiltered(stream, name, String(config["filter_subject"]));
        const raised = { ...config, max_batch: stream === names.task ? MAX_ROLE_BATCH : 0 };
        const body = { stream_name: stream, action: "update", config: raised };
        // Its actor may have been retired meanwhile.
        await apiRequest(store, subject, `upgrade ${name}`, body, undefined, [ApiCode.ConsumerDoesNotExist]);
      }
      onItem();
    }
  }
}
