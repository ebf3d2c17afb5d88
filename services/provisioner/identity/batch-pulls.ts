/** Earlier versions limited members' durables to one message per pull, which standard clients exceed by default. */
import type { NatsConnection } from "@nats-io/transport-node";
import { retry } from "../../../shared/core/async/retry.ts";
import { apiRequest } from "../../../shared/core/broker/api.ts";
import { MAX_ROLE_BATCH } from "../../../shared/core/broker/consumers/durables.ts";
import { consumersOf } from "../../../shared/core/broker/consumers/list.ts";
import { ApiCode } from "../../../shared/core/broker/errors.ts";
import { jsApi } from "../../../shared/core/contract/broker-subjects.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { type SpaceScope, stopSignal } from "../../../shared/daemon/scope.ts";

/** Raises the limit in the background. It changes no position, so it is safe to repeat or interrupt. */
export function allowBatchPulls(scope: SpaceScope, store: NatsConnection): void {
  const { dm, dlv, task } = spaceNames(scope.space);
  const signal = stopSignal(scope);
  const upgrade = async (stream: string): Promise<void> => {
    for await (const { name, config } of consumersOf(store, stream)) {
      if (signal.aborted) return;
      if (config["max_batch"] !== 1) continue;
      const subject = jsApi.consumerCreateFiltered(stream, name, String(config["filter_subject"]));
      const raised = { ...config, max_batch: stream === task ? MAX_ROLE_BATCH : 0 };
      const body = { stream_name: stream, action: "update", config: raised };
      // Its actor may have been retired meanwhile.
      await apiRequest(store, subject, `upgrade ${name}`, body, undefined, [ApiCode.ConsumerDoesNotExist]);
    }
  };
  for (const stream of [dm, dlv, task]) {
    retry({ retryIf: () => true, attempts: 8, delay: { baseMs: 1000, capMs: 60_000 }, signal }, () =>
      upgrade(stream),
    ).catch((err: unknown) => {
      if (!signal.aborted) scope.log.warn("Cannot allow batch pulls from members' durables", { stream, err });
    });
  }
}
