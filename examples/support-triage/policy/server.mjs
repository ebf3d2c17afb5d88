/** An agent on the official A2A SDK, which quotes the shop's policy for a ticket. A pattern stands in for a language model. */
import { randomUUID } from "node:crypto";
import { Role } from "@a2a-js/sdk";
import { AgentEvent, DefaultRequestHandler, InMemoryTaskStore } from "@a2a-js/sdk/server";
import { UserBuilder, agentCardHandler, jsonRpcHandler } from "@a2a-js/sdk/server/express";
import express from "express";

const { HOST = "127.0.0.1", POLICY_URL = "http://127.0.0.1:9000" } = process.env;

const card = {
  name: "policy",
  description: "Quotes the shop's policy",
  version: "1.0.0",
  capabilities: {},
  supportedInterfaces: [{ url: POLICY_URL, protocolBinding: "JSONRPC", protocolVersion: "1.0" }],
  skills: [],
};

const executor = {
  async execute({ contextId, userMessage }, events) {
    const ticket = userMessage.parts[0].content.value;
    const policy = /refund|money back/i.test(ticket) ? "Refunds take five days." : "Deliveries take three days.";
    const parts = [{ content: { $case: "text", value: policy } }];
    events.publish(AgentEvent.message({ messageId: randomUUID(), contextId, role: Role.ROLE_AGENT, parts }));
    events.finished();
  },
  // It answers at once, so there is nothing to cancel.
  async cancelTask() {},
};

const requestHandler = new DefaultRequestHandler(card, new InMemoryTaskStore(), executor);
const server = express()
  .use("/.well-known/agent-card.json", agentCardHandler({ agentCardProvider: requestHandler }))
  .use(jsonRpcHandler({ requestHandler, userBuilder: UserBuilder.noAuthentication }))
  .listen(Number(new URL(POLICY_URL).port), HOST);
process.once("SIGTERM", () => server.close());
