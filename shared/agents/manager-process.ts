/** The settings and messages that pass between `cotal manager` and the manager process that it starts. */
import type { CotalError } from "../core/contract/errors.ts";
import type { Registration, RegistrationStep } from "../identity/contract/authorities.ts";

/** Where and how many agents a remote manager runs. */
export type RemoteHostSettings = {
  /** The token exchange's URL, or the file in which the auth service records it. */
  readonly exchange: string;
  readonly workspace: string;
  readonly personas: string;
  readonly data: string;
  readonly capacity: number;
  /** If set, each agent runs as its own user, with its home in this directory. */
  readonly homes?: string | undefined;
  /** The id of the environment that the manager runs in, if any. */
  readonly environment?: string | undefined;
};

export type RemoteSettings = {
  readonly space: string;
  /** `nats://host:port`, `tls://host:port` or a WebSocket URL. */
  readonly server: string;
  /** Absent for a manager that runs no agents. */
  readonly hosting?: RemoteHostSettings;
};

/** Sends one step to the auth service, with the credentials that this kind of manager needs. */
export type Register = (step: RegistrationStep) => Promise<Registration>;

export type SentError = Pick<CotalError, "code" | "message" | "details"> & { readonly next?: string };

/** Only one `register` is outstanding at a time. */
export type ManagerMessage =
  | { readonly kind: "register"; readonly step: RegistrationStep }
  | { readonly kind: "ready"; readonly instanceId: string }
  | { readonly kind: "recovered" }
  | { readonly kind: "degraded" | "failed"; readonly error: SentError }
  | { readonly kind: "log"; readonly line: string };

export type RegisterReply = { readonly registration: Registration } | { readonly error: SentError };

export const toSentError = ({ code, message, next, details }: CotalError): SentError => ({
  code,
  message,
  details,
  ...(next && { next }),
});
