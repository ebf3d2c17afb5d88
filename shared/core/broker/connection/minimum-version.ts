/** Checks the version of nats-server. */
import { ErrorCode, notExecuted } from "../../contract/errors.ts";
import { keepStart } from "../../contract/shorten.ts";

export type Version = readonly [major: number, minor: number];

export const MIN_BROKER_VERSION: Version = [2, 12];

/** Throws `failed-precondition` if the version from the server's INFO is too old or cannot be parsed. */
export function assertBrokerVersion(version: string, minimum: Version = MIN_BROKER_VERSION): void {
  const match = /^v?(\d{1,4})\.(\d{1,4})(?:[.-]|$)/.exec(version);
  const major = Number(match?.[1] ?? -1);
  const minor = Number(match?.[2] ?? -1);
  if (major > minimum[0] || (major === minimum[0] && minor >= minimum[1])) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `the broker is nats-server ${JSON.stringify(keepStart(version, 40))}, but ${minimum.join(".")} or newer is required`,
    `upgrade the broker to nats-server ${minimum.join(".")} or newer`,
  );
}
