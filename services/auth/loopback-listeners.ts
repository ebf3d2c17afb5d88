/**
 * Chooses the address and access secret of each space's loopback exchange.
 *
 * Outside a container it listens on 127.0.0.1 and generates the secret at each start. In a container it listens on a
 * container address that is published to the host's loopback, and all instances share one secret file.
 *
 * Invariants
 * 1. It listens beyond loopback only if both the address and the secret file are set.
 * 2. A listener serves exactly one space (§10).
 */
import { tryReadFile } from "../../shared/core/files.ts";
import { CotalError, ErrorCode, Outcome, badRequest } from "../../shared/core/contract/errors.ts";
import { LISTENER_SETTING, type PublicEntry, listenersBySpace } from "./public-listeners.ts";
import { addedPort } from "../../shared/identity/keys/added-spaces.ts";

export type LoopbackListener =
  | { readonly kind: "machine"; readonly port: number }
  | {
      readonly kind: "container";
      readonly host: string;
      readonly port: number;
      readonly secretFile: string;
    };

export type LoopbackSettings = {
  readonly spaces: readonly string[];
  readonly keys: string;
  readonly loopbackPort: number;
  /** For containers: the address on which each space's loopback exchange listens. */
  readonly loopback: readonly PublicEntry[] | undefined;
  /** For containers: the path of the access secret's file, in which `{space}` stands for the space's name. */
  readonly secretFile: string | undefined;
};

/** Throws `bad-request` if the settings conflict. */
export function loopbackListeners(settings: LoopbackSettings): (space: string) => LoopbackListener {
  const { keys, loopbackPort: port, loopback: entries, secretFile: file } = settings;
  if ((entries === undefined) !== (file === undefined)) {
    throw badRequest(
      `${LISTENER_SETTING.loopback} and ${LISTENER_SETTING.secretFile} must be set together`,
      "set both in a container whose port is published to 127.0.0.1; otherwise set neither",
    );
  }
  if (entries === undefined || file === undefined) return () => ({ kind: "machine", port });
  const listeners = listenersBySpace(LISTENER_SETTING.loopback, settings, entries);
  return (space) => {
    const added = addedPort("auth", keys, space);
    const listener = added === undefined ? listeners.get(space) : { host: "0.0.0.0", port: added };
    if (listener === undefined) return { kind: "machine", port: 0 };
    return { kind: "container", ...listener, secretFile: file.replaceAll("{space}", space) };
  };
}

const ACCESS_SECRET_PATTERN = /^[A-Za-z0-9_-]{43,128}$/;

/** Throws `failed-precondition` if the file is missing or invalid. The error never quotes it. */
export function readSecretFile(path: string): string {
  const text = tryReadFile(path)?.trim();
  if (text !== undefined && ACCESS_SECRET_PATTERN.test(text)) return text;
  throw new CotalError(ErrorCode.FailedPrecondition, `${path} does not hold an access secret`, {
    outcome: Outcome.NotExecuted,
    next: "run the initialiser to generate one (43 to 128 letters, digits, - or _)",
  });
}
