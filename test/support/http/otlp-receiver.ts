/** An OTLP/HTTP receiver on the loopback interface. It decodes the JSON encoding, and keeps every raw request. */
import { once } from "node:events";
import { type IncomingHttpHeaders, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";

type Attributes = { key: string; value: Record<string, unknown> }[];
type WireSpan = Record<"name" | "traceId" | "spanId" | "startTimeUnixNano" | "endTimeUnixNano", string> & {
  parentSpanId?: string;
  attributes: Attributes;
  status: { code: number };
};
type Export = { resourceSpans: { resource: { attributes: Attributes }; scopeSpans: { spans: WireSpan[] }[] }[] };

/** `attributes` includes those of the resource. */
export type ReceivedSpan = Omit<WireSpan, "attributes"> & { attributes: Record<string, unknown> };
export type OtlpReceiver = Awaited<ReturnType<typeof startOtlpReceiver>>;

export async function startOtlpReceiver() {
  const requests: { headers: IncomingHttpHeaders; body: Buffer }[] = [];
  const server = createServer((request, response) => {
    if (request.url !== "/v1/traces") return void response.writeHead(404).end();
    const accept = (body: Buffer): void => {
      requests.push({ headers: request.headers, body });
      response.end();
    };
    buffer(request).then(accept, () => response.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests,
    /** An exporter repeats a request that timed out, so identical requests count once. */
    spans: (): ReceivedSpan[] => [...new Set(requests.map(({ body }) => body.toString()))].flatMap(spansIn),
    close: (): void => server.close().closeAllConnections(),
  };
}

function spansIn(body: string): ReceivedSpan[] {
  return (JSON.parse(body) as Export).resourceSpans.flatMap(({ resource, scopeSpans }) =>
    scopeSpans
      .flatMap(({ spans }) => spans)
      .map((span) => ({ ...span, attributes: toRecord([...resource.attributes, ...span.attributes]) })),
  );
}

const toRecord = (attributes: Attributes): Record<string, unknown> =>
  Object.fromEntries(attributes.map(({ key, value }) => [key, Object.values(value)[0]]));
