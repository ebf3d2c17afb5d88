/** A help desk under `cotal up`: a model agent asks another, which calls an MCP tool. */
import type { OtlpReceiver, ReceivedSpan } from "../support/http/otlp-receiver.ts";
import { startItTools } from "../support/models/it-tools.ts";
import { type Script, startModel } from "../support/models/stand-in.ts";
import { startManagedSpace } from "../support/spaces/managed-space.ts";

/** It is in every text of a user, a model or a tool. */
export const PRIVATE = "confidential";
export const POLL = { timeout: 60_000 };

const FRONT = "request front > invoke_agent front";
const ACCOUNTS = `${FRONT} > execute_tool ask_accounts > request accounts > invoke_agent accounts`;

/** The spans of one ticket, as `pathsIn` gives them. */
export const TICKET = [
  "request front",
  FRONT,
  `${FRONT} > chat front`,
  `${FRONT} > chat front`,
  `${FRONT} > execute_tool ask_accounts`,
  `${FRONT} > execute_tool ask_accounts > request accounts`,
  ACCOUNTS,
  `${ACCOUNTS} > chat accounts`,
  `${ACCOUNTS} > chat accounts`,
  `${ACCOUNTS} > execute_tool list_devices`,
];

export const deskScript: Script = ({ body, question, results }) =>
  results[0] ?? {
    calls: [body.model === "front" ? ["ask_accounts", { question }] : ["list_devices", { user: question }]],
  };

export async function startDesk(env: Readonly<Record<string, string>>) {
  const [space, tools, model] = await Promise.all([startManagedSpace(env), startItTools(), startModel(deskScript)]);
  space.defer(model.stop);
  space.defer(tools.stop);
  const common = ["agent: model", `url: ${model.url}`, "supervise: {maxRestarts: 1000}"];
  const withTools = ["permissions: allow", `mcpServers: {it: {url: "${tools.url}"}}`];
  space.writePersona("front", ...common, "model: front", "role: front", "peers: [accounts]");
  space.writePersona("accounts", ...common, "model: accounts", "role: accounts", ...withTools);
  await Promise.all(["front", "accounts"].map((persona) => space.agents.spawn({ persona })));
  return { space, tools, model, withTools };
}

/** The spans of the trace that has this request. */
export function traceOf(receiver: OtlpReceiver, requestId: string): ReceivedSpan[] {
  const spans = receiver.spans();
  const traceId = spans.find(({ attributes }) => attributes["cotal.request.id"] === requestId)?.traceId;
  return spans.filter((span) => span.traceId === traceId);
}

/** Each span as the names from the root down to it. A parent that has not arrived is shown by its id. */
export function pathsIn(spans: readonly ReceivedSpan[]): string[] {
  const pathOf = ({ name, parentSpanId }: ReceivedSpan): string => {
    const parent = spans.find(({ spanId }) => spanId === parentSpanId);
    return [parent === undefined ? parentSpanId : pathOf(parent), name].filter(Boolean).join(" > ");
  };
  return spans.map(pathOf).toSorted();
}
