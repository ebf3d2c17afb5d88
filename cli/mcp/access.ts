/** For `cotal mcp`: looks up the broker's current address and the agent's credentials and permissions. */
import { existsSync } from "node:fs";
import { runningStack } from "../../shared/local/stack-record.ts";
import type { Credentials } from "../../shared/identity/client/identity.ts";
import type { AgentPermissions } from "../../shared/mcp/tool.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { approvingCapability } from "../../shared/endpoints/contract/wire/capabilities.ts";
import { parseCreds, readCredsFile } from "../../shared/identity/keys/creds.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { memberCredentials } from "../identity/identity.ts";
import { EVERY_CHANNEL } from "../identity/minting.ts";
import { exchangeOnce, isUserSpace } from "../../shared/local/sign-in/sign-in.ts";
import { notRunningError } from "../core/connection/connect.ts";
import { type Target, resolveTarget } from "../core/connection/target.ts";
import type { Output } from "../core/output/output.ts";
import type { McpOptions } from "./options.ts";

export type Access = {
  readonly target: Target;
  readonly credentials: Credentials;
  readonly lifecycleUid: string | undefined;
  readonly permissions: AgentPermissions | undefined;
};

/** Throws if the identity may answer approvals. As a side effect, renews a stored credential that expires soon. */
export async function lookUpAccess(options: McpOptions, out: Output): Promise<Access> {
  const access = await readAccess(options, out);
  const approving = approvingCapability(access.permissions?.capabilities ?? []);
  if (approving === undefined) return access;
  throw notExecuted(
    ErrorCode.PermissionDenied,
    `an agent cannot use an identity with the capability ${approving}, which is for people`,
    "use another identity, or remove that capability from its grant",
  );
}

async function readAccess(options: McpOptions, out: Output): Promise<Access> {
  const target = resolveTarget(options);
  // Fail early: `memberCredentials` assumes that an unknown space is open, and would store an identity for it.
  if (options.creds === undefined && !isKnownSpace(target)) throw notRunningError(target.state);
  const credentials = await memberCredentials(target, options, out);
  switch (credentials.kind) {
    case "user": {
      const { lifecycleUid, grant } = await exchangeOnce(target, credentials.actor);
      return { target, credentials, lifecycleUid, permissions: grant };
    }
    case "static": {
      // Here `view` is the JWT's parsed claims.
      const { view } = "file" in credentials ? readCredsFile(credentials.file) : parseCreds(credentials.text);
      const { allowSubscribe, allowPublish, capabilities, role } = view;
      const permissions =
        view.profile === "agent"
          ? { allowSubscribe, allowPublish, capabilities, role }
          : { allowSubscribe: EVERY_CHANNEL, allowPublish: [], capabilities, observer: true };
      return { target, credentials, lifecycleUid: view.uid, permissions };
    }
    case "open": {
      const permissions = {
        allowSubscribe: EVERY_CHANNEL,
        allowPublish: EVERY_CHANNEL,
        capabilities: [],
        role: options.role,
      };
      return { target, credentials, lifecycleUid: credentials.uid, permissions };
    }
  }
}

function isKnownSpace(target: Target): boolean {
  const { hasExplicitServer, state, space, auth } = target;
  if (hasExplicitServer || isUserSpace(target) || existsSync(trustPaths(state).operatorCreds(space))) return true;
  return auth === "open" && runningStack(state) !== undefined;
}
