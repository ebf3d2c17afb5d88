/**
 * Receives webhooks at `POST /NAME`, and passes on the A2A calls under `/a2a/`.
 *
 * Invariant: nothing in a webhook is parsed, stored or logged before its signature is verified.
 */
import { once } from "node:events";
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { waitAtMost } from "../../../shared/core/async/wait.ts";
import { ErrorCode, notExecuted, systemCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { OVERLOADED, holdBodyOf, readBody } from "../../../shared/daemon/http/body.ts";
import { countHeldBytes } from "../../../shared/daemon/process/held-bytes.ts";
import { MAX_CONNECTIONS, httpServer } from "../../../shared/daemon/http/server.ts";
import { createBuckets } from "../../../shared/endpoints/server/token-buckets.ts";
import type { Target } from "../../core/connection/target.ts";
import type { Output } from "../../core/output/output.ts";
import { oneLine } from "../../core/output/text.ts";
import { A2A_PATH } from "../../../shared/a2a/contract/server.ts";
import { application } from "../../extension.ts";
import { readSecret } from "../files.ts";
import type { ClientProcess } from "../process.ts";
import { isSigned } from "../signatures.ts";
import { readDelivery, type Received, type Answer } from "./delivery.ts";
import type { ForgeEvent } from "./issue.ts";
import { trackLabels } from "./label-history.ts";
import { ANSWER_MS, PENDING, createStarter, isTemporary } from "./starter.ts";
import { type Trigger, readTrigger, triggerPaths } from "./store.ts";

export type Listener = { readonly url: string; readonly close: () => Promise<void> };
export type Address = { readonly host: string; readonly port: number };

const MAX_BODY_BYTES = 1024 * 1024;
const DRAIN_MS = 10_000;
const UNSIGNED_RATE = { burst: 20, perMinute: 20 };

const TOO_LARGE: Answer = { status: 413, result: "too-large", message: `the body is over ${MAX_BODY_BYTES} bytes` };
const BUSY: Answer = { status: 503, result: "rate-limited", message: OVERLOADED, retryAfter: 1 };
const INCOMPLETE: Answer = { status: 400, result: "invalid", message: "the body is incomplete" };

export async function listen(target: Target, address: Address, host: ClientProcess, out: Output): Promise<Listener> {
  const { metrics } = host;
  const deliveries = metrics.counter({
    name: `${metrics.prefix}deliveries_total`,
    help: "Requests by result, such as started, duplicate, unsigned, unlisted-sender, rate-limited or failed. `caught-up` counts the runs for labels that were found on the forge.",
    labels: ["space", "result"],
  });
  countHeldBytes(metrics);
  const start = createStarter(target);
  const unsigned = createBuckets(UNSIGNED_RATE, 10_000, () => performance.now());
  // Prometheus sees no increase in a counter that first appears with the value 1.
  for (const result of ["failed", "rate-limited"]) deliveries.inc({ space: target.space, result }, 0);

  const print = ({ name }: Trigger, id: string | undefined, answer: Answer): void => {
    const { result, runId, cause: message = answer.message } = answer;
    out.item(
      { kind: "delivery", trigger: name, id, result, runId, message },
      oneLine(`${name}: ${message}${runId === undefined ? "" : `: ${runId}`}`),
    );
  };
  const catchUp = (await application?.triggers())?.catchUp(target, host, {
    start,
    onStarted: (trigger, { label, issue }, answer) => {
      deliveries.inc({ space: target.space, result: "caught-up" });
      print(trigger, undefined, { ...answer, message: `found the label ${label} on ${issue.url}, and started a run` });
    },
  });

  const handle = async (trigger: Trigger, received: Received): Promise<{ answer: Answer; id: string | undefined }> => {
    let event: ForgeEvent | undefined;
    const delivery = readDelivery(trigger, received.headers, received.body, (read, digest) => {
      event = read;
      return trackLabels(triggerPaths(target, trigger.name).labels, read, digest);
    });
    const decide = async (): Promise<Answer> =>
      (event && (await catchUp?.answer(trigger, event, received))) ??
      ("status" in delivery ? delivery : start(trigger, delivery));
    return {
      answer: (await waitAtMost(decide(), ANSWER_MS)) ?? PENDING,
      id: "id" in delivery ? delivery.id : undefined,
    };
  };

  const receive = async (request: IncomingMessage, response: ServerResponse): Promise<Answer> => {
    if (request.method !== "POST") return { status: 405, result: "invalid", message: "use POST" };
    const trigger = readTrigger(target, request.url?.split("?")[0]?.slice(1) ?? "");
    if (trigger === undefined) return { status: 404, result: "unknown-trigger", message: "there is no such trigger" };
    if (!(await holdBodyOf(response, MAX_BODY_BYTES))) {
      catchUp?.checkSoon();
      return BUSY;
    }
    const body = await readBody(request, MAX_BODY_BYTES);
    if (!Buffer.isBuffer(body)) return body === "too-large" ? TOO_LARGE : INCOMPLETE;
    const { name, scheme } = trigger;
    if (!isSigned(scheme, readSecret(triggerPaths(target, name).secret, scheme), request.headers, body, Date.now())) {
      // Behind a proxy all senders share an address, so this limit must not apply to signed requests.
      const from = request.socket.remoteAddress ?? "";
      const retryAfter = unsigned.wait(from);
      if (retryAfter > 0)
        return { status: 429, result: "unsigned", message: "too many invalid signatures", retryAfter };
      unsigned.take(from);
      return { status: 401, result: "unsigned", message: "the signature is missing, wrong or too old" };
    }
    const { answer, id } = await handle(trigger, { headers: request.headers, body });
    if (isTemporary(answer)) catchUp?.checkSoon();
    print(trigger, id, answer);
    return answer;
  };

  let a2aSite: Promise<RequestListener> | undefined;
  const loadA2aSite = async (): Promise<RequestListener> => {
    const { listenerSite } = await import("../../a2a/listener-site.ts");
    // A2A calls stay open for long, and must not use up the connections for webhooks.
    return listenerSite(target, host, out, (openCalls) => {
      server.maxConnections = MAX_CONNECTIONS + openCalls;
    });
  };

  const { server, forceClose } = httpServer(
    (request, response) => {
      // Starting a run may take longer than the server lets a connection be idle.
      request.once("end", () => request.socket.setTimeout(0));
      if (request.url?.startsWith(A2A_PATH) === true) {
        void (a2aSite ??= loadA2aSite()).then((serve) => serve(request, response));
        return;
      }
      void receive(request, response)
        .catch((thrown: unknown): Answer => {
          host.warn(`Cannot handle a delivery: ${toCotalError(thrown).message}`);
          return { status: 500, result: "failed", message: "the delivery could not be handled" };
        })
        .then((answer) => {
          deliveries.inc({ space: target.space, result: answer.result });
          sendAnswer(response, answer);
        });
    },
    undefined,
    { name: "the listener", cert: "", key: "" },
    () => undefined,
  );
  await once(server.listen(address), "listening").catch((thrown: unknown) => {
    const message = `cannot listen on ${address.host}:${address.port} (${systemCode(thrown)})`;
    throw notExecuted(ErrorCode.FailedPrecondition, message, "choose another address with --host and --port");
  });
  const { port } = server.address() as AddressInfo;
  void catchUp?.run();
  const close = async (): Promise<void> => {
    await waitAtMost(once(server.close(), "close"), DRAIN_MS);
    forceClose();
  };
  return { url: `http://${address.host.includes(":") ? `[${address.host}]` : address.host}:${port}`, close };
}

function sendAnswer(response: ServerResponse, { status, result, message, runId, retryAfter }: Answer): void {
  const headers = {
    "content-type": "application/json",
    ...(retryAfter && { "retry-after": String(retryAfter) }),
  };
  response.writeHead(status, headers).end(`${JSON.stringify({ result, message, runId })}\n`);
}
