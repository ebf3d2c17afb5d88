/** Builds the request that sends a turn's message. */
import { REQUESTER_KEY } from "../../../../../shared/requests/contract/requester.ts";
import { Role, type SendMessageRequest } from "@a2a-js/sdk";
import { A2A_PARENT_KEY, encodeParent } from "../../../../../shared/agents/contract/a2a-parent.ts";
import { JSON_SCHEMA_KEY } from "../../../../../shared/requests/contract/answer-schema.ts";
import type { SentMessage } from "../../store.ts";
import type { PlainMessage } from "../driver.ts";
import type { Content } from "./message-parts.ts";

export function requestOf(
  message: PlainMessage,
  sent: SentMessage,
  contextId: string,
  { parts, metadata }: Content,
): SendMessageRequest {
  return {
    tenant: "",
    configuration: undefined,
    metadata: undefined,
    message: {
      messageId: sent.messageId,
      contextId,
      taskId: sent.continues?.taskId ?? "",
      role: Role.ROLE_USER,
      parts,
      metadata: {
        ...metadata,
        "ai.cotal.from": message.from,
        [REQUESTER_KEY]: message.requester,
        // As text, because a server's Protocol Buffers would reorder its fields, and turn `minLength: 1` into 1.0.
        ...(message.jsonSchema && { [JSON_SCHEMA_KEY]: JSON.stringify(message.jsonSchema) }),
        ...(message.request && { [A2A_PARENT_KEY]: encodeParent(message.request) }),
      },
      extensions: [],
      referenceTaskIds: [],
    },
  };
}

export const fileBytesOf = ({ message }: SendMessageRequest): number =>
  (message?.parts ?? []).reduce((sum, { content }) => sum + (content?.$case === "raw" ? content.value.length : 0), 0);
