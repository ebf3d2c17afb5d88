/** Contract of the `auth` endpoint: actor management, and ledger writes on behalf of other daemons. */
import { defineCluster } from "../../endpoints/contract/schema/declare.ts";
import { InstanceLogin } from "../rows/logins.ts";
import * as shape from "./shapes.ts";
import * as identity from "./managed-identities.ts";

// An `ephemeral` command is plain request-reply: the request is not stored.
const read = { class: "ephemeral", effect: "read" } as const;
const write = { class: "ephemeral", effect: "write" } as const;

export const AUTH_CLUSTER = defineCluster({
  urn: "ai.cotal.auth.v1",
  revision: 1,
  commands: [
    { name: "actor-grant", ...write, input: shape.ActorGrantArgs, output: shape.ActorAnswer },
    { name: "actor-narrow", ...write, input: shape.ActorNarrowArgs, output: shape.ActorAnswer },
    { name: "actor-revoke", ...write, input: shape.ActorRevokeArgs, output: shape.ActorRevokeAnswer },
    { name: "actor-list", ...read, input: shape.ActorListArgs, output: shape.ActorListAnswer },
    { name: "retire-lifecycle", ...write, input: shape.RetireLifecycleArgs, output: shape.RetireLifecycleAnswer },
    { name: "takeover-lifecycle", ...write, input: shape.TakeoverLifecycleArgs, output: shape.TakeoverLifecycleAnswer },
    { name: "operation-list", ...read, input: shape.OperationListArgs, output: shape.OperationListAnswer },
    { name: "daemon-enter", ...write, input: shape.DaemonEnterArgs, output: shape.DaemonEnterAnswer },
    // Ledger writes for endpoint names and instances.
    { name: "serving", ...write, input: shape.RegistrationStepArgs, output: shape.RegistrationStepAnswer },
    { name: "instance-login", ...write, input: InstanceLogin, output: identity.InstanceLoginAnswer },
    { name: "enrol", ...write, input: shape.EnrolArgs, output: shape.EnrolAnswer },
    { name: "chat-open", ...write, input: shape.ChatOpenArgs, output: shape.ChatOpenAnswer },
    {
      name: "daemon-credential",
      ...write,
      input: identity.DaemonCredentialArgs,
      output: identity.DaemonCredentialAnswer,
    },
    { name: "agent-enrol", ...write, input: identity.AgentEnrolArgs, output: identity.EnrolledAgent },
    { name: "agent-resume", ...write, input: identity.AgentRef, output: identity.EnrolledAgent },
    { name: "agent-takeover", ...write, input: identity.AgentRef, output: shape.TakeoverLifecycleAnswer },
    { name: "agent-retire", ...write, input: identity.AgentRef, output: identity.Retired },
    { name: "run-admit", ...write, input: identity.RunAdmitArgs, output: identity.AdmittedRun },
    { name: "run-login", ...write, input: identity.RunLoginArgs, output: identity.RunLoginAnswer },
    { name: "run-retire", ...write, input: identity.RunRef, output: identity.Retired },
  ],
});
