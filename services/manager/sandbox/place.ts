/** Describes a sandbox. */
import type { SandboxLimits } from "../../../shared/agents/sandbox/settings.ts";
import type { SandboxedCheckout } from "./repository.ts";

/** The manager's directories, and its secret outside them. */
export type SandboxPlace = {
  readonly data: string;
  readonly workspace: string;
  readonly personas: string;
  readonly forgeTokenFile?: string | undefined;
};

/** Without a `checkout`, the working directory is what the sandbox may write. */
export type Sandbox = SandboxLimits & SandboxPlace & { readonly checkout?: SandboxedCheckout | undefined };
