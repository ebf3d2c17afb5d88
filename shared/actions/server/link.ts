/** Sends a goal executor's requests to the provisioner, on the instance's current connection. */
import { type NatsConnection, nuid } from "@nats-io/transport-node";
import { backoffDelay } from "../../core/async/backoff.ts";
import { pause } from "../../core/async/wait.ts";
import { createRequester, request } from "../../core/broker/connection/requests.ts";
import { fromNats } from "../../core/broker/errors.ts";
import { shortAckSubject } from "../../core/contract/ack-subject.ts";
import { CotalError, ErrorCode } from "../../core/contract/errors.ts";
import { parseJson } from "../../core/contract/json.ts";
import { type ExecutorRequest, Instruction } from "../contract/executor.ts";
import { type Executor, executorSubjects } from "../contract/subjects.ts";

export type Link = {
  /** Sets the connection: before the first request, and again when the instance renews its credential. */
  readonly use: (nc: NatsConnection) => void;
  /** Retries until the provisioner answers. Never rejects. Once closed, returns `drop`: stop without acknowledging. */
  readonly ask: (message: ExecutorRequest) => Promise<Instruction>;
  /** Sends a JetStream acknowledgement. If it is lost, the broker redelivers. */
  readonly ack: (subject: string, body: string) => void;
  /** Publishes to a stream and waits until the message is stored. A failure goes to `onFault` and is not retried. */
  readonly append: (subject: string, bytes: Uint8Array) => Promise<void>;
  readonly close: () => void;
};

const TIMEOUT = { timeoutMs: 5000 };
const BACKOFF = { baseMs: 50, capMs: 2000, jitter: 0.5 };
/** Short outages, such as a restart of the provisioner, are not reported. */
const REPORT_AT_RETRY = 6;

export function createLink(space: string, executor: Executor, onFault: (error: CotalError) => void): Link {
  const subjects = executorSubjects(space, executor);
  let current: { nc: NatsConnection; send: ReturnType<typeof createRequester> } | undefined;
  return {
    use: (nc) => {
      current = { nc, send: createRequester(nc, `${subjects.reply}.${nuid.next()}`) };
    },
    ask: async (message) => {
      const bytes = Buffer.from(JSON.stringify(message));
      for (let retries = 0; current !== undefined; retries += 1) {
        try {
          const answer = Instruction.parse(parseJson((await current.send(subjects.request, bytes, TIMEOUT)).data));
          if (answer.next !== "retry") return answer;
          throw new CotalError(ErrorCode.Unavailable, `cannot record a goal's state: ${answer.error?.message}`);
        } catch (thrown) {
          if (retries === REPORT_AT_RETRY) onFault(fromNats(thrown, "record a goal's state"));
          await pause(backoffDelay(BACKOFF, retries), undefined);
        }
      }
      return { next: "drop" };
    },
    ack: (subject, body) => {
      if (current !== undefined && !current.nc.isClosed() && !current.nc.isDraining())
        current.nc.publish(shortAckSubject(subject), body);
    },
    append: async (subject, bytes) => {
      if (current === undefined) return;
      await request(current.nc, subject, bytes, TIMEOUT).catch((thrown: unknown) =>
        onFault(fromNats(thrown, "publish progress")),
      );
    },
    close: () => {
      current = undefined;
    },
  };
}
