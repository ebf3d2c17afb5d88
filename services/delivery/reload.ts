/**
 * The `reload-creds` command: reconnects the system-account connections whose credential files have been renewed.
 *
 * Invariants
 * 1. All files are read first, so an invalid one changes nothing.
 * 2. A connection is left alone if its file still holds the credential last sent to the broker (`isPresented`).
 * 3. In the reply, `taken` means that the broker has accepted a new credential.
 */
import { retry } from "../../shared/core/async/retry.ts";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../../shared/core/contract/errors.ts";
import type { ReloadCredsAnswer } from "../../shared/messaging/contract/delivery-shapes.ts";
import type { SystemUser } from "./keys.ts";
import { setupCommand } from "../../shared/core/keys/deployment.ts";

export type Reload = () => Promise<ReloadCredsAnswer>;

/** Each profile's user and connection, or `undefined` while it is not connected. */
type ConnectionsByProfile = Readonly<
  Record<string, () => readonly [Pick<SystemUser, "isPresented" | "expires">, Reconnectable] | undefined>
>;
type Reconnectable = Pick<Connection, "isUp"> & { readonly nc: Pick<Connection["nc"], "reconnect"> };

const RECONNECT_TIMEOUT_MS = 5000;
const POLL_MS = 20;

export function createCredentialReload(files: ConnectionsByProfile): Reload {
  return async () => {
    const all = Object.entries(files).map(([profile, getConnection]) => {
      const opened = getConnection();
      return { profile, opened, file: opened === undefined ? undefined : inspectFile(profile, opened[0]) };
    });
    return {
      credentials: await Promise.all(
        all.map(async ({ profile, opened, file }) => {
          // A connection that is not open needs no reload, because it reads its file on each attempt.
          if (opened === undefined || file === undefined) return { profile, taken: false, expires: null };
          if (file.isChanged) await reconnect(profile, ...opened);
          return { profile, taken: file.isChanged, expires: Number.isFinite(file.expires) ? file.expires : null };
        }),
      ),
    };
  };
}

function inspectFile(profile: string, user: Pick<SystemUser, "isPresented" | "expires">) {
  try {
    return { isChanged: !user.isPresented(), expires: user.expires() };
  } catch {
    // The cause is omitted because it may quote the file.
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `the credential file of ${profile} is invalid, or belongs to another lifecycle`,
      `renew it with ${setupCommand()}; if the file was recreated, restart the daemon`,
    );
  }
}

async function reconnect(
  profile: string,
  user: Pick<SystemUser, "isPresented">,
  { nc, isUp }: Reconnectable,
): Promise<void> {
  await nc.reconnect();
  const isBack = (): boolean => user.isPresented() && isUp();
  if (await retry({ until: Boolean, delay: POLL_MS, timeoutMs: RECONNECT_TIMEOUT_MS }, isBack)) return;
  throw new CotalError(ErrorCode.Unavailable, `${profile} has not reconnected to the broker yet`, {
    outcome: Outcome.Unknown,
    next: "retry; if it persists, read the logs of the delivery service and the broker",
  });
}
